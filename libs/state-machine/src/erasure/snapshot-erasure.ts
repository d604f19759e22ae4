import { decodeUtf8, encodeUtf8 } from '#codec';
import type { CommitSeq, ErasureFilter } from '#contracts';
import { BatchState, type OpenNamespace } from '../batch/batch-state';
import { encodeCounters, readApplied } from '../rows/counters';
import { type Erasure, erasureKey, isRemoving, readErasures } from '../rows/erasure-rows';
import { RowErasureStep } from './row-erasure-step';
import { type Selector, selectorOf } from './selector';
import { sweepDraft } from '../forks/drafts';
import { draftNumbers, readDraft } from '../rows/fork-rows';
import { NO_VALUE, Table } from '../store/format';
import { COUNTERS_KEY, fieldPrefix, keyAfter, namespacePrefix, prefixRange } from '../store/keys';
import { type NamespaceRow, readNamespace } from '../rows/namespaces';
import { ObjectFilter } from '../planner/object-filter';
import type { Digest } from '../rows/object-row';
import { PREFIX_BYTES } from '../moves/portable-rows';
import type { StateReader, WriteSet } from '../store/state-reader';

/** The digest of an erased id, and the commit position of its newest erased version. */
export type ErasureMark = readonly [digest: string, through: number];

/** Selects the objects of one erasure: those that match the filter and were created by the position `id`. */
export interface ErasureSelection {
  readonly id: number;
  readonly filter: ErasureFilter;
}

const STEP = { limit: 256, limitBytes: 1_048_576 } as const;
/** Each row of a step is compared with this many filters at most. */
const FILTERS_PER_PASS = 128;
/** Rows with this first byte are not part of a snapshot. */
const OWN_ROWS = 0xfe;

/** Returns the marks of a namespace's erasures that follow the digest `after`. */
export function readMarks(
  reader: StateReader,
  number: number,
  after: string,
  limit: number,
): readonly ErasureMark[] {
  const prefix = namespacePrefix(Table.erasureMarks, number);
  const rows = reader.scan({ ...prefixRange(prefix), gte: keyAfter(prefix, encodeUtf8(after)), limit });
  return Array.from(rows, ([key, value]) => [decodeUtf8(key, PREFIX_BYTES), Number(decodeUtf8(value))]);
}

/**
 * Applies erasures of one namespace to the state of an earlier snapshot, as if the erased versions had never been
 * written. Positions and times stay as they are, and so do the rows of other namespaces.
 */
export class SnapshotErasure {
  private readonly before: NamespaceRow | undefined;
  private readonly commitSeq: CommitSeq;
  private hasMarks = false;

  constructor(
    private readonly store: StateReader & { write(writes: WriteSet): void },
    private readonly ns: string,
    private readonly digest: Digest,
  ) {
    this.before = readNamespace(store, ns);
    this.commitSeq = readApplied(store).commitSeq;
  }

  /**
   * Adds marks of the current state. A match erases all earlier versions of its id, so an id whose match came after the
   * snapshot is erased entirely, although no version here may match the filter.
   */
  addMarks(marks: readonly ErasureMark[]): void {
    const later = marks.filter(([, through]) => through > (this.before?.commitSeq ?? Infinity));
    if (later.length === 0) return;
    this.hasMarks = true;
    this.store.write({ puts: later.map(([digest]) => [this.markKey(digest), NO_VALUE]), deletes: [] });
  }

  /** Also completes the erasures that were in progress in the snapshot. Yields after each bounded step. */
  *run(selections: readonly ErasureSelection[]): Generator<void, void> {
    yield* this.removeDrafts();
    if (this.before === undefined) return;
    const pending = readErasures(this.store, this.before.number).filter(({ filter }) => filter !== undefined);
    const pendingIds = new Set(pending.map(({ id }) => id));
    const others = selections.filter(({ id }) => !pendingIds.has(id));
    // Queued erasures have left only their marks, which any pass removes.
    const unfinished = pending.filter((erasure, at) => at === 0 || isRemoving(erasure));
    let erased = pending.length;
    for (const { id, filter = {} } of [...unfinished, ...others.filter(({ id }) => id <= this.commitSeq)])
      erased += yield* this.remove(id, [selectorOf(filter)]);
    // Erasures that began after the snapshot cover all its objects, so they can share a pass.
    const later = others.filter(({ id }) => id > this.commitSeq);
    for (let at = 0; at < later.length; at += FILTERS_PER_PASS) {
      const selectors = later.slice(at, at + FILTERS_PER_PASS).map(({ filter }) => selectorOf(filter));
      erased += yield* this.remove(Number.MAX_SAFE_INTEGER, selectors);
    }
    if (this.hasMarks) {
      const marked = new MarkedIds((id) => this.isMarked(id));
      erased += yield* this.remove(Number.MAX_SAFE_INTEGER, [selectorOf({}, marked)]);
    }
    if (erased === 0) return;
    yield* this.emptyUnfinishedIndexes();
    this.finish(this.before, pending);
  }

  /** Returns the number of erased versions. */
  private *remove(id: number, selectors: readonly Selector[]): Generator<void, number> {
    const erasure: Erasure = {
      id,
      startedMs: 0,
      phase: 'objects',
      from: '',
      since: id,
      digestsKeys: true,
      streams: 0,
      objects: 0,
      versions: 0,
      deletedMs: 0,
      round: 0,
      generation: 0,
    };
    while (erasure.phase !== 'files') {
      this.change((state, ns) => {
        const step = {
          kind: 'erasureStep',
          ns: ns.name,
          id,
          tsMs: state.counters.lastTsMs,
          ...STEP,
        } as const;
        new RowErasureStep(state, ns, erasure, step, selectors).run();
      });
      yield;
    }
    return erasure.versions;
  }

  /** An unfinished fork can't continue after a restore, and the history that a fork replaced is unreachable. */
  private *removeDrafts(): Generator<void, void> {
    for (const number of draftNumbers(this.store)) {
      while (readDraft(this.store, number)?.ns === this.ns) {
        const state = new BatchState(this.store, this.digest);
        sweepDraft(state, number, state.counters.lastTsMs);
        Array.from(state.updateIndexes(false));
        this.store.write(state.rows.writeSet());
        yield;
      }
    }
  }

  /** Such an index can contain ids and values of deleted objects. Its build starts again after a restore. */
  private *emptyUnfinishedIndexes(): Generator<void, void> {
    for (let isEmpty = false; !isEmpty; yield) {
      this.change((state, ns) => {
        const indexes = state.fieldIndexes(ns);
        const unfinished = indexes.filter((index) => index.state !== 'ready');
        const rows = unfinished.flatMap(({ number }) => [
          ...state.rows.scan({ ...prefixRange(fieldPrefix(ns.number, number)), limit: STEP.limit }),
        ]);
        for (const [key] of rows) state.rows.delete(key);
        state.setFieldIndexes(
          ns,
          indexes.map((one) => (unfinished.includes(one) ? { ...one, through: NO_VALUE } : one)),
        );
        isEmpty = rows.length === 0;
      });
    }
  }

  /** Takes back the positions of the deletions, which are erased too, and removes the completed erasures. */
  private finish({ commitSeq }: NamespaceRow, completed: readonly Erasure[]): void {
    this.change(({ rows, counters }, ns) => {
      counters.commitSeq = this.commitSeq;
      ns.commitSeq = commitSeq;
      ns.erasedThrough &&= Math.min(ns.erasedThrough, commitSeq) as CommitSeq;
      for (const { id } of completed) rows.delete(erasureKey(Table.erasures, ns.number, id));
      const pending = readErasures(rows, ns.number).filter(({ isUncounted }) => !isUncounted).length;
      if (completed.length > 0)
        rows.put(namespacePrefix(Table.erasureReceipts, ns.number), Uint8Array.of(pending));
    });
  }

  private change(act: (state: BatchState, ns: OpenNamespace) => void): void {
    const state = new BatchState(this.store, this.digest);
    const ns = state.namespace(this.ns);
    if (ns === undefined) throw new Error(`the snapshot has no namespace ${this.ns}`);
    act(state, ns);
    // Each change is small, so it needs no pauses of its own.
    Array.from(state.updateIndexes(false));
    state.closeNamespaces();
    state.rows.put(COUNTERS_KEY, encodeCounters(state.counters));
    this.store.write(state.rows.writeSet());
  }

  private isMarked(id: Uint8Array): boolean {
    const digest = this.digest(encodeUtf8(JSON.stringify(decodeUtf8(id))));
    return this.store.get(this.markKey(digest)) !== undefined;
  }

  /** The marks are in the store, because there may be millions of them. */
  private markKey(digest: string): Uint8Array {
    return Uint8Array.of(...namespacePrefix(OWN_ROWS, this.before?.number ?? 0), ...encodeUtf8(digest));
  }
}

class MarkedIds extends ObjectFilter {
  constructor(private readonly isMarked: (id: Uint8Array) => boolean) {
    super({});
  }

  override matchesId(id: Uint8Array): boolean {
    return this.isMarked(id);
  }
}
