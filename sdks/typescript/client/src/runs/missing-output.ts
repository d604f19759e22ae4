// The valid output that a replay has neither repeated nor replaced when it passes its last wait. Either a parallel branch is
// late, or the handler has skipped that output. Only a late branch repeats all of it, so until then, equal output is new.
import { stringifyJson } from '../json.js';
import { type RunEvent, validOutput } from './run.js';

const { process } = globalThis as { readonly process?: { readonly nextTick?: (call: () => void) => void } };

export class MissingOutput {
  /** The events of this attempt that equal missing ones. */
  readonly repetitions = new Set<RunEvent>();
  /** By the canonical JSON of the data. */
  private readonly counts = new Map<string, number>();
  private isDismissed = false;
  private isAfterWait = false;

  get isExpected(): boolean {
    return !this.isDismissed && this.counts.size > 0;
  }

  add(json: string, count: number): void {
    if (count > 0) this.counts.set(json, count);
  }

  /** The handler has replaced its output, or may have skipped it on purpose. */
  dismiss(): void {
    this.isDismissed = true;
  }

  /** The caller continues from the last wait, so it is no late branch. It runs until the microtasks are done. */
  excludeCaller(): void {
    this.isAfterWait = true;
    (process?.nextTick ?? setTimeout)(() => (this.isAfterWait = false));
  }

  /** Returns whether this output may come from a late branch. It is then no longer missing. */
  take(json: string): boolean {
    const count = this.counts.get(json);
    if (count === undefined || this.isAfterWait) return false;
    this.counts.delete(json);
    this.add(json, count - 1);
    return true;
  }
}

/** Returns the end of the output before a wait. A `restart` that voids repetitions moves some of it behind that wait. */
export function offsetAfterMoves(events: readonly RunEvent[], waitOffset: number): number {
  const valid = new Set(validOutput(events));
  const later = [...valid].filter(({ offset }) => offset > waitOffset);
  let moved = 0;
  for (const event of validOutput(events.slice(0, waitOffset))) {
    const copy = later[moved];
    if (copy && !valid.has(event) && stringifyJson(copy.data) === stringifyJson(event.data)) moved += 1;
  }
  return later[moved - 1]?.offset ?? waitOffset;
}
