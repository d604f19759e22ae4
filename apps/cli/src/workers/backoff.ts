// Delays the next start of a command that ends before its first claim.

const FIRST_DELAY_MS = 1_000;
const LAST_DELAY_MS = 60_000;
/** If the command fails for so many tenants in a row, the cause is probably not a tenant. */
const TENANTS_FOR_ALL = 3;
/** A tenant that has not failed for this long begins with the first delay. */
const FORGET_MS = 10 * LAST_DELAY_MS;

const delayAfter = (failures: number): number =>
  Math.min(FIRST_DELAY_MS * 2 ** (failures - 1), LAST_DELAY_MS);

export class Backoff {
  private readonly tenants = new Map<string, { readonly failures: number; readonly untilMs: number }>();
  /** The tenants that have failed since any process has claimed its first run. */
  private readonly inARow = new Set<string>();
  private allUntilMs = 0;

  /** Returns the delay. */
  failed(namespace: string, nowMs: number): number {
    for (const [name, { untilMs }] of this.tenants)
      if (nowMs - untilMs > FORGET_MS) this.tenants.delete(name);
    const failures = (this.tenants.get(namespace)?.failures ?? 0) + 1;
    const untilMs = nowMs + delayAfter(failures);
    this.tenants.set(namespace, { failures, untilMs });
    const { size } = this.inARow.add(namespace);
    if (size >= TENANTS_FOR_ALL) this.allUntilMs = nowMs + delayAfter(size - TENANTS_FOR_ALL + 1);
    return Math.max(untilMs, this.allUntilMs) - nowMs;
  }

  succeeded(namespace: string): void {
    this.tenants.delete(namespace);
    this.inARow.clear();
    this.allUntilMs = 0;
  }

  mayStart(namespace: string, nowMs: number): boolean {
    return nowMs >= Math.max(this.allUntilMs, this.tenants.get(namespace)?.untilMs ?? 0);
  }
}
