// A replay that waits for a recorded event: its time limit, and its end if the event doesn't come.
import type { Blocked } from './calls.js';
import type { Closing } from './messages.js';

/** A replay is stuck if a recorded event takes this much longer than it did. */
const STUCK_FACTOR = 1.5;
const STUCK_MARGIN_MS = 3_000;

/** For example, `once "pay"`. */
export const nameOf = (key: string): string => key.replace(/^(\w+) ([^\n]*).*$/s, '$1 "$2"');

export function patienceMs(blocked: readonly Blocked[]): number {
  let longestMs = 0;
  for (const { note, state } of blocked) {
    const recordedMs = (state === 'new' ? note.required?.ms : note.ms) ?? 0;
    longestMs = Math.max(longestMs, Math.ceil(recordedMs * STUCK_FACTOR) + STUCK_MARGIN_MS);
  }
  return longestMs;
}

/** Returns the end of a replay that stays blocked in this way. */
export function failureOf(blocked: readonly Blocked[]): Closing | undefined {
  const diverged = blocked.find(({ state }) => state === 'new');
  if (diverged)
    return { as: 'divergence', expected: nameOf(diverged.note.call), actual: nameOf(diverged.call.key) };
  const ended = blocked.find(({ state }) => state === 'ended');
  return ended && stuck(ended);
}

export function stuck({ call, note }: Pick<Blocked, 'call' | 'note'>): Closing {
  const event = note.type === 'cancel' ? 'cancellation' : note.type;
  return { as: 'stuck', expected: `the ${event} of ${nameOf(note.call)}`, actual: nameOf(call.key) };
}
