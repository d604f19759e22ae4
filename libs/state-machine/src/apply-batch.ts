import { CodecError, type CommandView, viewCommand } from '#codec';
import type { Applied, CommitSeq, LogIndex, Term } from '#contracts';
import { applyCompact, applyTrim } from './apply-compact';
import { applyErase } from './apply-erase';
import { applyExpire } from './apply-expire';
import { applyImport } from './apply-import';
import { applyLease } from './apply-lease';
import { applyOwnership } from './apply-ownership';
import { applyRemove } from './apply-remove';
import { applyWrite } from './apply-write';
import { BatchState } from './batch-state';
import { applyClaim } from './claims/apply-claim';
import { encodeCounters } from './counters';
import { applyBuild, applyIndexes } from './fields/apply-indexes';
import { applyFork, applyMerge } from './forks/apply-fork';
import { applyOnce } from './idempotency';
import { COUNTERS_KEY } from './keys';
import { type Digest, ObjectRowBuilder } from './object-row';
import type { StateReader, WriteSet } from './state-reader';
import { applyStreams, removeStreams } from './streams/apply-streams';
import { applyErasure, applyErasureRound, applyErasureStep } from './erasure/apply-erasure';

/**
 * Applies a batch of log entries to a state. Each entry sees the changes of the entries before it. All changes, and
 * the applied index, form one write set. The result doesn't depend on how a log is split into batches.
 *
 * An instance applies one batch. The host must write the result of {@link finish} to the state before it creates the
 * next instance. If `apply` throws (because this version can't read an entry, or a row is corrupt), the host must
 * discard the batch and stop the replica.
 */
export class ApplyBatch {
  private readonly state: BatchState;
  private readonly builder: ObjectRowBuilder;

  /** Throws `UnknownStateFormat` if a newer program wrote the state. */
  constructor(reader: StateReader, digest: Digest) {
    this.state = new BatchState(reader, digest);
    this.builder = new ObjectRowBuilder(digest);
  }

  /** The log index of the last applied entry, in this batch or before it. */
  get appliedIndex(): LogIndex {
    return this.state.counters.appliedIndex;
  }

  /** The commit position of the last change, in this batch or before it. */
  get commitSeq(): CommitSeq {
    return this.state.counters.commitSeq;
  }

  /** Bytes of objects that this batch has read for patches, and stored. */
  get workBytes(): number {
    return this.state.workBytes;
  }

  /** Whether this batch changed the state of a namespace in this group. */
  get ownershipsChanged(): boolean {
    return this.state.ownershipsChanged;
  }

  /**
   * Applies the entry at `index`, which must be the next one. An entry without data (the first entry of a new leader)
   * changes nothing.
   */
  apply(index: LogIndex, term: Term, data: Uint8Array): Applied {
    this.skip(index, term);
    const { state } = this;
    const { counters } = state;
    if (data.length === 0) {
      return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes: [] };
    }
    const view = readCommand(data);
    const tsMs = Math.max(view.tsMs, counters.lastTsMs);
    counters.lastTsMs = tsMs;
    switch (view.kind) {
      case 'write':
        if (view.merge) {
          const { merge } = view;
          const write = (): Applied => applyWrite(state, view, tsMs, this.builder);
          return applyOnce(state, view, tsMs, () => applyMerge(state, view, merge, write));
        }
        return view.idempotency
          ? applyOnce(state, view, tsMs, () => applyWrite(state, view, tsMs, this.builder))
          : applyWrite(state, view, tsMs, this.builder);
      case 'lease':
        return applyOnce(state, view, tsMs, () => applyLease(state, view, tsMs));
      case 'remove':
        return applyOnce(state, view, tsMs, () =>
          (view.streams ? removeStreams : applyRemove)(state, view, tsMs),
        );
      case 'claim':
        return applyOnce(state, view, tsMs, () => applyClaim(state, view, tsMs, this.builder));
      case 'streams':
        return applyStreams(state, view, tsMs);
      case 'fork':
        return applyFork(state, view, tsMs);
      case 'expire':
        return applyExpire(state, view, tsMs);
      case 'compact':
        return applyCompact(state, view, tsMs);
      case 'trim':
        return applyTrim(state, view);
      case 'erasure':
        return applyErasure(state, view, tsMs);
      case 'erasureStep':
        return applyErasureStep(state, view, tsMs);
      case 'erasureRound':
        return applyErasureRound(state, view, tsMs);
      case 'ownership':
        return applyOwnership(state, view);
      case 'import':
        return applyImport(state, view);
      case 'erase':
        return applyErase(state, view);
      case 'indexes':
        return applyIndexes(state, view);
      case 'build':
        return applyBuild(state, view);
      case 'snapshot':
        return {
          outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] },
          changes: [],
          snapshot: view.command,
        };
    }
  }

  /** Skips an entry that doesn't concern the state, such as a configuration change. */
  skip(index: LogIndex, term: Term): void {
    const { counters } = this.state;
    if (index !== counters.appliedIndex + 1)
      throw new Error(`log entry ${index} does not follow ${counters.appliedIndex}`);
    counters.appliedIndex = index;
    counters.appliedTerm = term;
  }

  finish(): WriteSet {
    this.state.closeNamespaces();
    this.state.rows.put(COUNTERS_KEY, encodeCounters(this.state.counters));
    return this.state.rows.writeSet();
  }
}

/**
 * Throws if this release can't read a command. The command must not be rejected: newer replicas apply it, and the
 * states would diverge.
 */
function readCommand(data: Uint8Array): CommandView {
  try {
    return viewCommand(data);
  } catch (cause) {
    if (!(cause instanceof CodecError)) throw cause;
    throw new Error(`a newer release wrote it (${cause.message}); upgrade this node`, { cause });
  }
}
