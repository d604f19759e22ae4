/** A change of a global object that lasts only while the values that need it are in memory. */
export class TemporaryPatch {
  private readonly users = new WeakSet<object>();
  private userCount = 0;
  private readonly registry =
    typeof FinalizationRegistry === 'function'
      ? new FinalizationRegistry<undefined>(() => this.release())
      : undefined;

  constructor(private readonly remove: () => void) {}

  keepFor(value: object): void {
    if (this.users.has(value)) return;
    this.users.add(value);
    this.userCount += 1;
    this.registry?.register(value, undefined);
  }

  private release(): void {
    this.userCount -= 1;
    if (this.userCount === 0) this.remove();
  }
}
