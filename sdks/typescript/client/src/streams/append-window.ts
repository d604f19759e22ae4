/** Enough appends to keep a nearby node busy: one shared request is processed while the next ones are on their way. */
const WINDOW_APPENDS = 128;
/** The window grows by that many appends for each such part of the shortest round trip. */
const ROUND_TRIP_STEP_MS = 10;
/** A slower append stops counting, so that a stream without a leader doesn't hold up the others. */
const COUNTED_MS = 40;

/** An append that is under way. */
export interface WindowPlace {
  readonly startMs: number;
}

/**
 * Limits the appends that all streams of a client have under way. Further appends would only queue at the node. While a
 * stream waits here instead, its newer data can still join the request.
 */
export class AppendWindow {
  /** Oldest first. */
  private readonly counted = new Set<WindowPlace>();
  private readonly waiting: ((place: WindowPlace) => void)[] = [];
  private shortestMs: number | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;

  /** Resolves when an append may be sent, in the order of the calls. Each place must be passed to {@link leave}. */
  enter(): Promise<WindowPlace> {
    return new Promise((resolve) => {
      this.waiting.push(resolve);
      this.admit();
    });
  }

  leave(place: WindowPlace, hasSucceeded: boolean): void {
    if (hasSucceeded)
      this.shortestMs = Math.min(this.shortestMs ?? Infinity, performance.now() - place.startMs);
    this.counted.delete(place);
    this.admit();
  }

  private admit(): void {
    const limit = WINDOW_APPENDS * (1 + Math.floor((this.shortestMs ?? 0) / ROUND_TRIP_STEP_MS));
    while (this.waiting.length > 0 && this.counted.size < limit) {
      const place = { startMs: performance.now() };
      this.counted.add(place);
      this.waiting.shift()?.(place);
    }
    if (this.waiting.length > 0) this.timer ??= setTimeout(() => this.dropSlow(), COUNTED_MS / 2);
  }

  private dropSlow(): void {
    this.timer = undefined;
    const nowMs = performance.now();
    for (const place of this.counted) {
      if (nowMs - place.startMs < COUNTED_MS) break;
      this.counted.delete(place);
    }
    this.admit();
  }
}
