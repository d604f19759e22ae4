/** Sources that can use their whole budget in the same second. */
const SHARES = 5;

/** Limits events per second for each source, and for all together. One source therefore can't displace the others. */
export class SharedBudget {
  private readonly used = new Map<string, number>();
  private total = 0;
  private second = 0;

  constructor(private readonly perSource: number) {}

  /** Counts an event; returns `false` if it exceeds the budget. */
  take(source: string): boolean {
    const second = Math.floor(Date.now() / 1_000);
    if (second !== this.second) {
      this.second = second;
      this.total = 0;
      this.used.clear();
    }
    const used = this.used.get(source) ?? 0;
    if (used >= this.perSource || this.total >= SHARES * this.perSource) return false;
    this.used.set(source, used + 1);
    this.total += 1;
    return true;
  }
}
