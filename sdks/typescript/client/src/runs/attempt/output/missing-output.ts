// The valid output that a replay has neither repeated nor replaced when it passes its last wait. Either a parallel branch is
// late, or the handler has skipped that output. Only a late branch repeats all of it, so until then, equal output is new.
import { stringifyJson } from '../../../json.js';
import type { OffsetRange } from '../../protocol/routes.js';
import type { EventLog } from './event-log.js';
import type { OutputSet } from './output-set.js';
import type { RunEvent } from '../../run.js';

const { process } = globalThis as { readonly process?: { readonly nextTick?: (call: () => void) => void } };

export class MissingOutput {
  /** The events of this attempt that equal missing ones. */
  readonly repetitions = new Set<RunEvent>();
  private events: OutputSet | undefined;
  private isDismissed = false;
  private isAfterWait = false;

  get isExpected(): boolean {
    return !this.isDismissed && this.events?.isEmpty === false;
  }

  /** Only the first call has events, even if the handler passes several waits. */
  expect(events: OutputSet): void {
    this.events ??= events;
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
  take(data: unknown): boolean {
    return this.isExpected && !this.isAfterWait && this.events?.take(data) !== undefined;
  }
}

/**
 * Returns the end of the output before a wait. A `restart` that voids only some of it moves the rest behind that wait.
 * The `discarded` output has no copies, even if a later try has emitted the same.
 */
export function offsetAfterMoves(
  log: EventLog,
  waitOffset: number,
  discarded: readonly OffsetRange[],
): number {
  const valid = log.validFlags(log.count);
  const wasValid = log.validFlags(waitOffset);
  for (const [first, last] of discarded) wasValid.fill(0, first, last + 1);
  const jsonAt = (offset: number): string => stringifyJson(log.at(offset).data);
  let end = waitOffset;
  let copy = valid.indexOf(1, end + 1);
  // A restart voids all output after its offset, so the voided events follow the last valid one.
  for (let offset = valid.lastIndexOf(1, waitOffset) + 1; offset <= waitOffset && copy > 0; offset++) {
    if (wasValid[offset] !== 1 || jsonAt(offset) !== jsonAt(copy)) continue;
    end = copy;
    copy = valid.indexOf(1, end + 1);
  }
  return end;
}
