import { StateError } from '#contracts';
import { isNoRoom } from '../disk/no-room';
import { StateCorruption } from '../group/state-corruption';
import { StateDiskFull } from '../ports';

/** Elections, lost races and timeouts are usual in a cluster. They count as a failure once they last this long. */
const PATIENCE_MS = 60_000;
/** The disk account only reports a wait while its request is repeated. */
const ROOM_RETRY_MS = 1_000;
const BACKOFF_MS = { first: 500, longest: 30_000 };
const MESSAGE_CHARACTERS = 500;

/** The errors of a subject's passes since its last pass without one. */
export interface Trouble {
  /** The last error, without quoted text. */
  readonly message: string;
  readonly isFailing: boolean;
  /** The time of the first error, not counting waits for room. */
  readonly sinceMs: number;
  /** The number of passes with an unexpected error. */
  readonly unexpectedErrors: number;
}

/** Takes the errors of one pass. An unexpected one outweighs the others, and a wait for room counts least. */
export function troubleAfter(
  errors: readonly Error[],
  before: Trouble | undefined,
  nowMs: number,
): Trouble | undefined {
  const error =
    errors.findLast((other) => !isExpected(other)) ??
    errors.findLast((other) => !isNoRoom(other)) ??
    errors.at(-1);
  if (error === undefined) return undefined;
  const message = describe(error);
  if (isNoRoom(error)) return { message, isFailing: false, sinceMs: Infinity, unexpectedErrors: 0 };
  const sinceMs = Math.min(before?.sinceMs ?? nowMs, nowMs);
  const unexpectedErrors = (before?.unexpectedErrors ?? 0) + (isExpected(error) ? 0 : 1);
  const isFailing = unexpectedErrors > 0 || nowMs - sinceMs >= PATIENCE_MS;
  return { message, isFailing, sinceMs, unexpectedErrors };
}

/** Only unexpected errors double the pause, so that work continues as soon as a cluster has recovered. */
export function backoffAfter(error: Error, { unexpectedErrors }: Trouble, retryMs = 0): number {
  if (isNoRoom(error)) return Math.min(retryMs, ROOM_RETRY_MS);
  if (isExpected(error)) return retryMs;
  return Math.max(retryMs, Math.min(BACKOFF_MS.first * 2 ** (unexpectedErrors - 1), BACKOFF_MS.longest));
}

/** A full disk and corruption have their own alarms and repairs. */
function isExpected(error: Error): boolean {
  return error instanceof StateError || error instanceof StateDiskFull || error instanceof StateCorruption;
}

/** The state machine and parsers quote ids and content, and RocksDB prints keys in upper-case hexadecimal. */
function describe({ message }: Error): string {
  return message
    .replace(/".*"/s, '"…"')
    .replace(/\b[0-9A-F]{16,}\b/g, '…')
    .slice(0, MESSAGE_CHARACTERS);
}
