// Estimates when the sleeps of an attempt end. Only the server ends them, so no result depends on these times.

/** A sleep begins between its request and the response. After a slow request, an estimate is at most this early. */
const EARLY_MS = 10;

export class SleepEnds {
  /** By the places of the sleeps, on the clock of `performance.now()`. */
  private readonly endsMs = new Map<string, number>();
  /** A sleep that starts again keeps the end of its first start. */
  private readonly known = new Set<string>();

  /** The server has just confirmed the start of a sleep. */
  add(place: string, sentMs: number, seconds: number): void {
    if (this.known.has(place)) return;
    this.known.add(place);
    this.endsMs.set(place, Math.max(sentMs, performance.now() - EARLY_MS) + seconds * 1_000);
  }

  forget(place: string): void {
    this.known.add(place);
    this.endsMs.delete(place);
  }

  /** Each estimate is used once. */
  forgetFirst(): void {
    const firstMs = Math.min(...this.endsMs.values());
    for (const [place, endMs] of this.endsMs) if (endMs === firstMs) this.forget(place);
  }

  /** The time until the first end; `Infinity` without one. */
  get remainingMs(): number {
    return Math.min(...this.endsMs.values()) - performance.now();
  }
}
