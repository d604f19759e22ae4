import { commandTime } from '#codec';
import { EntryKind, type CommitSeq, type LogEntry, type LogIndex, type Term } from '#contracts';
import { ApplyBatch, decodeRecordedRows, isRecordedRows, readApplied, type Digest } from '#state-machine';
import type { StateStore } from '../ports';

/** The point up to which a restored state is rolled forward through the log. */
export type RollTarget =
  | { readonly kind: 'snapshot' }
  /** Up to the change at this commit position, inclusive. */
  | { readonly kind: 'seq'; readonly seq: CommitSeq }
  /** Up to the last command at or before this time, in milliseconds since 1970. */
  | { readonly kind: 'time'; readonly timeMs: number }
  | { readonly kind: 'latest' };

export interface RolledState {
  readonly index: LogIndex;
  readonly term: Term;
  readonly commitSeq: CommitSeq;
  /** Time of the last command in the state. */
  readonly timeMs: number;
  readonly entries: number;
}

/** Number of entries that are applied in one write, after which other work gets a turn. */
const BATCH_ENTRIES = 256;

/**
 * Applies entries, starting with the one after the state, until the target is reached or there are no more. Skips
 * configuration changes, because the restore writes a configuration of its own. Calls `onProgress` between two writes.
 */
export async function rollForward(options: {
  readonly store: StateStore;
  readonly digest: Digest;
  readonly entries: Iterable<LogEntry>;
  readonly target: RollTarget;
  readonly onProgress?: (entries: number) => Promise<void>;
}): Promise<RolledState> {
  const { store, digest, target, onProgress } = options;
  const iterator = options.entries[Symbol.iterator]();
  let applied = 0;
  for (let more = target.kind !== 'snapshot'; more;) {
    const before = readApplied(store);
    const batch = new ApplyBatch(store, digest);
    if (target.kind === 'seq') batch.lastSeq = target.seq;
    let timeMs = before.lastTsMs;
    let count = 0;
    let recorded: Uint8Array | undefined;
    for (; count < BATCH_ENTRIES; count++) {
      if (target.kind === 'seq' && batch.commitSeq >= target.seq) break;
      const next = iterator.next();
      if (next.done === true) break;
      const { index, term, kind, data } = next.value;
      const isCommand = kind === EntryKind.normal && data.length > 0;
      if (isCommand) timeMs = Math.max(timeMs, commandTime(data));
      if (target.kind === 'time' && timeMs > target.timeMs) break;
      if (isCommand && isRecordedRows(data)) {
        recorded = data;
        break;
      }
      if (isCommand) batch.apply(index, term, data);
      else batch.skip(index, term);
    }
    more = count === BATCH_ENTRIES || recorded !== undefined;
    if (count > 0) store.write(batch.finish());
    // The rows include the counters, and so the applied index.
    if (recorded !== undefined) store.write(decodeRecordedRows(recorded));
    applied += count + Number(recorded !== undefined);
    await onProgress?.(applied);
  }
  iterator.return?.();
  const { appliedIndex, appliedTerm, commitSeq, lastTsMs } = readApplied(store);
  return { index: appliedIndex, term: appliedTerm, commitSeq, timeMs: lastTsMs, entries: applied };
}
