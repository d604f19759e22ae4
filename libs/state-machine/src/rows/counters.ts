import { ByteReader, ByteWriter } from '#codec';
import type { CommitSeq, LogIndex, Term } from '#contracts';
import { STATE_FORMAT_VERSION, UnknownStateFormat } from '../store/format';
import { COUNTERS_KEY } from '../store/keys';
import type { StateReader } from '../store/state-reader';

/** The progress of a replica's state, and the counters of its group. Stored in one row, which every batch updates. */
export interface Counters {
  /** Log index and term of the last applied entry; both 0 in an empty state. */
  readonly appliedIndex: LogIndex;
  readonly appliedTerm: Term;
  /** The last assigned commit position. */
  readonly commitSeq: CommitSeq;
  /** The time of the last command, in milliseconds since 1970. Never decreases. */
  readonly lastTsMs: number;
  /** The number for the next new namespace. */
  readonly nextNamespace: number;
  /** The state has no changes before this position; compaction continues here. */
  readonly historyFrom: CommitSeq;
  /** No object expires before this time; expiry continues here. */
  readonly expiryFromMs: number;
  /** History before this position is unavailable, even if rows remain. Set by a restore that skipped positions. */
  readonly historyFloor: CommitSeq;
}

const ROW_BYTES = 2 + 8 * 5 + 6 * 2 + 4;

const EMPTY: Counters = {
  appliedIndex: 0 as LogIndex,
  appliedTerm: 0 as Term,
  commitSeq: 0 as CommitSeq,
  lastTsMs: 0,
  nextNamespace: 1,
  historyFrom: 1 as CommitSeq,
  expiryFromMs: 0,
  historyFloor: 1 as CommitSeq,
};

/** Throws {@link UnknownStateFormat} if a newer program wrote the state. */
export function readApplied(reader: StateReader): Counters {
  const row = reader.get(COUNTERS_KEY);
  if (!row) return EMPTY;
  const bytes = new ByteReader(row);
  const version = bytes.u16();
  if (version !== STATE_FORMAT_VERSION) throw new UnknownStateFormat(version);
  const counters: Counters = {
    appliedIndex: bytes.u64() as LogIndex,
    appliedTerm: bytes.u64() as Term,
    commitSeq: bytes.u64() as CommitSeq,
    lastTsMs: bytes.u48(),
    nextNamespace: bytes.u32(),
    historyFrom: bytes.u64() as CommitSeq,
    expiryFromMs: bytes.u48(),
    historyFloor: bytes.u64() as CommitSeq,
  };
  bytes.expectEnd('the counters row');
  return counters;
}

export function encodeCounters(counters: Counters): Uint8Array {
  const writer = new ByteWriter(ROW_BYTES);
  writer.u16(STATE_FORMAT_VERSION);
  writer.u64(counters.appliedIndex);
  writer.u64(counters.appliedTerm);
  writer.u64(counters.commitSeq);
  writer.u48(counters.lastTsMs);
  writer.u32(counters.nextNamespace);
  writer.u64(counters.historyFrom);
  writer.u48(counters.expiryFromMs);
  writer.u64(counters.historyFloor);
  return writer.finish();
}
