/** Replaces every value past the limit. */
const OTHER_LABEL = 'other';

/** Keeps the first `limit` values of a label and maps all others to `other`, because clients choose names. */
export class BoundedLabels {
  private readonly known = new Set<string>();

  constructor(private readonly limit: number) {}

  of(value: string): string {
    if (this.known.has(value)) return value;
    if (this.known.size >= this.limit) return OTHER_LABEL;
    this.known.add(value);
    return value;
  }

  /** Removes the values that are no longer allowed as labels, and returns them. */
  retain(isAllowed: (value: string) => boolean): readonly string[] {
    const removed = [...this.known].filter((value) => !isAllowed(value));
    for (const value of removed) this.known.delete(value);
    return removed;
  }
}
