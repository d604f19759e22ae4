/** Files that the node's host derives from namespaces, such as search indexes. Erasures and region pins wait for it. */
export interface DerivedData {
  /**
   * Removes from the files all that these namespaces no longer contain, and all of any namespace without a replica on this
   * node. A name can be a pattern. Resolves with `false` if the node must call it again.
   */
  purge(namespaces: readonly string[]): Promise<boolean>;
}

/** Removes the derived files of replicas that have left this node, and retries until that succeeds. */
export class DerivedLeftovers {
  private running = 0;
  private hasFailed = false;

  constructor(private readonly derived: DerivedData | undefined) {}

  get mayExist(): boolean {
    return this.hasFailed || this.running > 0;
  }

  tick(): void {
    if (this.hasFailed && this.running === 0) void this.purge();
  }

  async purge(): Promise<void> {
    this.running += 1;
    this.hasFailed = false;
    if ((await this.derived?.purge([]).catch(() => false)) === false) this.hasFailed = true;
    this.running -= 1;
  }
}
