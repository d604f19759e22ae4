// Delays the next start of a command that ends before its first claim.

const FIRST_DELAY_MS = 1_000;
const LAST_DELAY_MS = 60_000;
/** If the command fails for so many tenants in a row, the cause is probably not a tenant. */
const TENANTS_FOR_ALL = 3;
/** Each further such tenant delays all starts. That is short, because the next tenant may be healthy. */
const DELAY_FOR_ALL_MS = 2_000;
/** A tenant that has not failed for this long begins with the first delay. */
const FORGET_MS = 10 * LAST_DELAY_MS;

const delayAfter = (failures: number): number =>
  Math.min(FIRST_DELAY_MS * 2 ** (failures - 1), LAST_DELAY_MS);

export class Backoff {
  private readonly tenants = new Map<string, { readonly failures: number; readonly untilMs: number }>();
  /** The number of tenants that have begun to fail since any process has claimed its first run. */
  private inARow = 0;
  private allUntilMs = 0;

  /** Returns the delay. */
  failed(namespace: string, nowMs: number): number {
    for (const [name, { untilMs }] of this.tenants)
      if (nowMs - untilMs > FORGET_MS) this.tenants.delete(name);
    const failures = (this.tenants.get(namespace)?.failures ?? 0) + 1;
    const untilMs = nowMs + delayAfter(failures);
    this.tenants.set(namespace, { failures, untilMs });
    const isFurther = failures === 1 && ++this.inARow >= TENANTS_FOR_ALL;
    if (isFurther) this.allUntilMs = nowMs + DELAY_FOR_ALL_MS;
    return Math.max(untilMs, this.allUntilMs) - nowMs;
  }

  succeeded(namespace: string): void {
    this.tenants.delete(namespace);
    this.inARow = 0;
    this.allUntilMs = 0;
  }

  mayStart(namespace: string, nowMs: number): boolean {
    return nowMs >= Math.max(this.allUntilMs, this.tenants.get(namespace)?.untilMs ?? 0);
  }
}
