import { decodeUtf8, encodeUtf8 } from '#codec';
import { type ChangeEvent, type CommitSeq, type Provenance, RUN_IDS } from '#contracts';
import { ChangeRow, decodeCommit, encodeDeletion, encodeCommit, CommittedChange } from '../rows/change-row';
import { type Counters, readApplied } from '../rows/counters';
import { ChangeKind, ExpiryKind, NO_VALUE } from '../store/format';
import { encodeFieldIndexes, type FieldIndex, readFieldIndexes } from '../rows/field-indexes';
import { changeFieldRows } from '../rows/field-rows';
import { forgottenPositions } from '../rows/forgotten-names';
import { encodeHead, type HeadRow } from '../rows/head-row';
import {
  changeKey,
  commitKey,
  type ExpiryKey,
  expiryKey,
  fieldIndexesKey,
  namespaceKey,
  namespaceNameKey,
  versionKey,
} from '../store/keys';
import { countLabelRows, type LabelChange, labelKeys } from '../rows/label-rows';
import { stopLimitClock } from '../rows/limit-clock';
import { encodeNamespace, type NamespaceRow, readNamespace, readNamespaceName } from '../rows/namespaces';
import { readRules, Rules, writeRules } from '../rows/rules-row';
import { isIdOfRun, RunIndexer } from '../rows/run-index';
import { removeTimeline } from '../rows/timeline-rows';
import { Budget } from '../store/budget';
import { equalBytes, hasPrefix } from '../store/key-map';
import { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';
import { ROW_BYTES, STEP_BYTES, type Steps } from '../store/steps';
import { encodeVersionEntry } from '../rows/version-index';
import type { Digest } from '../rows/object-row';

/** Approximate size of the keys and small rows that each change adds to the history. */
const CHANGE_BYTES = 128;

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

/** A namespace that a batch has read or changed. Written once, at the end of the batch. */
export interface OpenNamespace extends Mutable<NamespaceRow> {
  readonly name: string;
  /** Set once they have been read. */
  fieldIndexes?: readonly FieldIndex[] | undefined;
  /** Bytes of the versions that the current command has ended. */
  endedBytes?: number;
}

/** The location of a change: namespace, commit position, index of the operation in its command, and time. */
export interface ChangePlace {
  readonly ns: OpenNamespace;
  readonly seq: CommitSeq;
  readonly operation: number;
  readonly tsMs: number;
  /** The commit position of the namespace's last change before this command. */
  readonly prevCommitSeq: CommitSeq;
  readonly provenance?: Provenance | undefined;
}

/** A version to store, and the fields that its head has in addition to the row. */
export interface NewVersion extends Pick<HeadRow, 'createdMs' | 'notBeforeMs' | 'attempts'> {
  readonly version: ChangeRow;
}

/** A change of an object whose index rows are not updated yet. */
interface UnindexedChange {
  readonly ns: number;
  readonly id: Uint8Array;
  readonly indexes: readonly FieldIndex[];
  readonly previous: HeadRow | undefined;
  readonly version: ChangeRow | undefined;
}

/** An object of runs that a command has changed, with its head before that. */
export interface TouchedObject extends Pick<ChangePlace, 'seq' | 'operation'> {
  readonly ns: string;
  readonly id: Uint8Array;
  readonly previous: HeadRow | undefined;
}

const RUNS_PREFIX = encodeUtf8(RUN_IDS.all);

export function isIdOfRuns(id: Uint8Array): boolean {
  return hasPrefix(id, 0, RUNS_PREFIX);
}

/** The state that the commands of a batch read and change. Its methods keep the tables consistent. */
export class BatchState {
  readonly budget = new Budget();
  readonly rows: Overlay;
  readonly counters: Mutable<Counters>;
  /** Whether a command changed the state of a namespace in this group. */
  ownershipsChanged = false;
  /** Bytes of objects that were parsed or stored. {@link rows} counts the work on rows. */
  workBytes = 0;
  /** Emptied after each command. */
  readonly touchedRuns: TouchedObject[] = [];
  /** See {@link noteEmptied}. */
  readonly emptied = new Set<number>();
  private rules: number;
  private readonly runIndexer: RunIndexer;
  private pausedAtBytes = 0;
  private unindexed: UnindexedChange[] = [];
  private readonly namespaces = new Map<string, OpenNamespace>();

  constructor(
    reader: StateReader,
    readonly digest: Digest,
    readonly stepBytes = STEP_BYTES,
  ) {
    this.rows = new Overlay(reader, this.budget, (key) => {
      if (this.indexesRuns) this.runIndexer.note(key);
    });
    this.runIndexer = new RunIndexer(this.rows);
    this.counters = { ...readApplied(reader) };
    this.rules = readRules(reader);
  }

  get rulesVersion(): number {
    return this.rules;
  }

  get indexesRuns(): boolean {
    return this.rules >= Rules.budget;
  }

  /** Gives the next command its budget, if the group has those rules. */
  beginCommand(): void {
    this.budget.begin(this.rules >= Rules.budget);
  }

  beginRules(version: number): void {
    if (version <= this.rules) return;
    writeRules(this.rows, version);
    this.rules = version;
  }

  /** Counts work other than reading and writing rows, such as parsing. It must be the same on every replica. */
  spend(bytes: number): void {
    this.workBytes += bytes;
    this.budget.spend(bytes);
  }

  /** Leaves a row that is due to the next expire command. */
  leaveDue({ expiresAtMs }: Pick<ExpiryKey, 'expiresAtMs'>): void {
    this.counters.expiryFromMs = Math.min(this.counters.expiryFromMs, expiresAtMs);
  }

  /** Whether a step's work was done since the last pause. If so, the caller must pause. */
  takePause(): boolean {
    const workBytes = this.workBytes + this.rows.workBytes;
    if (workBytes - this.pausedAtBytes < this.stepBytes) return false;
    this.pausedAtBytes = workBytes;
    return true;
  }

  namespace(name: string): OpenNamespace | undefined {
    const open = this.namespaces.get(name);
    if (open) return open;
    const row = readNamespace(this.rows, name);
    if (!row) return undefined;
    const namespace = opened(name, row);
    this.namespaces.set(name, namespace);
    return namespace;
  }

  namespaceByNumber(number: number): OpenNamespace {
    const namespace = this.namespace(readNamespaceName(this.rows, number));
    if (!namespace) throw new Error(`namespace ${number} has a name but no row`);
    return namespace;
  }

  createNamespace(name: string): OpenNamespace {
    const namespace = emptyNamespace(name, this.counters.nextNamespace++);
    return this.nameNamespace(Object.assign(namespace, forgottenPositions(this.rows, name)));
  }

  /** Notes that a namespace may have lost its last data. If so, it is forgotten at the end of the command. */
  noteEmptied(number: number): void {
    if (this.budget.isOn) this.emptied.add(number);
  }

  /** Makes the rows with a namespace's number reachable under its name. */
  nameNamespace(namespace: OpenNamespace): OpenNamespace {
    this.namespaces.set(namespace.name, namespace);
    this.rows.put(namespaceNameKey(namespace.number), encodeUtf8(namespace.name));
    return namespace;
  }

  /** Returns a namespace's indexes on JSON paths. */
  fieldIndexes(ns: OpenNamespace): readonly FieldIndex[] {
    return (ns.fieldIndexes ??= readFieldIndexes(this.rows, ns.number));
  }

  setFieldIndexes(ns: OpenNamespace, indexes: readonly FieldIndex[]): void {
    ns.fieldIndexes = indexes;
    const key = fieldIndexesKey(ns.number);
    if (indexes.length === 0) this.rows.delete(key);
    else this.rows.put(key, encodeFieldIndexes(indexes));
    if (indexes.length === 0) this.noteEmptied(ns.number);
  }

  /** Removes a namespace without rows. A later namespace of the same name gets a new number. */
  dropNamespace({ name, number }: OpenNamespace): void {
    this.namespaces.delete(name);
    this.rows.delete(namespaceKey(name));
    this.rows.delete(namespaceNameKey(number));
  }

  /** Returns the time of a commit; 0 if the history no longer contains it. */
  commitTime({ number }: OpenNamespace, seq: CommitSeq): number {
    const commit = this.rows.get(commitKey(seq, number));
    return commit ? decodeCommit(commit).tsMs : 0;
  }

  /** Stores a new version and ends the `previous` one. */
  putObject(
    place: ChangePlace,
    key: Uint8Array,
    id: Uint8Array,
    { version, createdMs, notBeforeMs, attempts }: NewVersion,
    previous?: HeadRow,
  ): ChangeEvent {
    const { ns, seq, operation, tsMs } = place;
    if (previous) this.endVersion(ns, id, previous);
    this.noteChange(place, id, previous, version);
    const { labels, json, createdSeq, expiresAtMs } = version;
    const jsonBytes = json.length;
    const head = {
      commitSeq: seq,
      operation,
      createdSeq,
      createdMs,
      notBeforeMs,
      attempts,
      changedMs: this.indexesRuns && isIdOfRun(id) ? version.shownMs : 0,
      expiresAtMs,
      jsonBytes,
    };
    this.rows.put(key, encodeHead(head, labels));
    this.rows.put(changeKey(ns.number, seq, operation), version.row);
    if (expiresAtMs !== 0) this.rows.put(expiryKey(expiresAtMs, ExpiryKind.object, ns.number, id), NO_VALUE);
    if (notBeforeMs > tsMs)
      this.rows.put(expiryKey(notBeforeMs, ExpiryKind.notBefore, ns.number, id), NO_VALUE);
    ns.objects += 1;
    ns.bytes += jsonBytes;
    this.workBytes += jsonBytes;
    return new CommittedChange(id, labels, json, previous?.labels ?? null);
  }

  deleteObject(
    place: ChangePlace,
    key: Uint8Array,
    id: Uint8Array,
    previous: HeadRow,
    reason: 'delete' | 'expired',
  ): ChangeEvent {
    const { ns, seq, operation, tsMs, prevCommitSeq } = place;
    const { labels } = previous;
    this.endVersion(ns, id, previous);
    this.noteChange(place, id, previous, undefined);
    this.rows.delete(key);
    const kind = reason === 'expired' ? ChangeKind.expired : ChangeKind.deleted;
    this.rows.put(versionKey(ns.number, id, seq), encodeVersionEntry({ kind, operation }));
    const change = {
      kind,
      tsMs,
      prevCommitSeq,
      endedSeq: previous.commitSeq,
      endedOperation: previous.operation,
      idBytes: id.length,
      labelBytes: labels.length,
    };
    this.rows.put(changeKey(ns.number, seq, operation), encodeDeletion(change, id, labels, place.provenance));
    return new CommittedChange(id, labels, reason, labels);
  }

  /** Assigns the commit position. Must be called once for each namespace that a command changed. */
  commit(ns: OpenNamespace, seq: CommitSeq, tsMs: number, changes: number): void {
    ns.commitSeq = seq;
    ns.changes += changes;
    this.counters.commitSeq = seq;
    const bytes = ns.historyBytes === undefined ? 0 : (ns.endedBytes ?? 0) + changes * CHANGE_BYTES;
    if (ns.historyBytes !== undefined) ns.historyBytes += bytes;
    ns.endedBytes = 0;
    this.rows.put(commitKey(seq, ns.number), encodeCommit({ tsMs, changes, bytes }));
  }

  /**
   * Updates the indexes for the objects that a command has stored and deleted. Must follow each command. This is most of
   * the work for objects with many tags or indexed bodies, and no command reads the index rows of its own changes.
   *
   * With `mayDefer`, it returns the changes of labels instead of writing their rows, if these take more than a step.
   */
  *updateIndexes(mayDefer = false): Steps<readonly LabelChange[] | undefined> {
    for (const steps = this.runIndexer.update(); !steps.next().done;) if (this.takePause()) yield;
    const changes = this.unindexed;
    if (changes.length === 0) return undefined;
    this.unindexed = [];
    const labels: LabelChange[] = [];
    for (const change of changes) {
      if (this.takePause()) yield;
      addLabelChanges(labels, change);
      if (change.indexes.length > 0) this.updateFieldIndexes(change);
    }
    const workBytes = ROW_BYTES * labels.reduce((rows, change) => rows + countLabelRows(change), 0);
    if (mayDefer && workBytes >= this.stepBytes) {
      this.workBytes += workBytes;
      return labels;
    }
    for (const change of labels) {
      if (this.takePause()) yield;
      this.workBytes += change.labels.length;
      for (const key of labelKeys(change)) {
        if (change.isPut) this.rows.put(key, NO_VALUE);
        else this.rows.delete(key);
      }
    }
    return undefined;
  }

  /** Writes the rows of the namespaces that the batch has opened. */
  closeNamespaces(): void {
    for (const namespace of this.namespaces.values()) {
      this.rows.put(namespaceKey(namespace.name), encodeNamespace(namespace));
    }
  }

  /** Every change of an object passes here. The budget pays for its index rows now, although they are written later. */
  private noteChange(
    { ns, seq, operation, tsMs }: ChangePlace,
    id: Uint8Array,
    previous: HeadRow | undefined,
    version: ChangeRow | undefined,
  ): void {
    const { budget } = this;
    budget.countChange();
    if (isIdOfRuns(id)) this.touchedRuns.push({ ns: ns.name, seq, operation, id, previous });
    const endsObject = previous !== undefined && previous.createdSeq !== version?.createdSeq;
    if (endsObject && isIdOfRun(id)) {
      const phase = removeTimeline(this.rows, ns.number, decodeUtf8(id, RUN_IDS.run.length));
      if (phase?.kind === 'attempt') stopLimitClock(this.rows, ns.number, tsMs);
    }
    const indexes = this.fieldIndexes(ns);
    const keepsLabels = previous && version && equalBytes(previous.labels, version.labels);
    if (keepsLabels && indexes.length === 0) return;
    this.unindexed.push({ ns: ns.number, id, indexes, previous, version });
    if (previous && !keepsLabels) budget.spend(ROW_BYTES * countLabelRows(previous));
    if (version && !keepsLabels) budget.spend(ROW_BYTES * countLabelRows(version));
    if (indexes.length > 0) budget.spend((previous?.jsonBytes ?? 0) + (version?.jsonBytes ?? 0));
  }

  /** Removes a version from the live data. Its row stays as part of the history. */
  private endVersion(ns: OpenNamespace, id: Uint8Array, previous: HeadRow): void {
    const { commitSeq, operation } = previous;
    const entry = encodeVersionEntry({ kind: ChangeKind.put, operation });
    this.rows.put(versionKey(ns.number, id, commitSeq), entry);
    if (previous.expiresAtMs !== 0)
      this.rows.delete(expiryKey(previous.expiresAtMs, ExpiryKind.object, ns.number, id));
    if (previous.notBeforeMs !== 0)
      this.rows.delete(expiryKey(previous.notBeforeMs, ExpiryKind.notBefore, ns.number, id));
    ns.objects -= 1;
    ns.bytes -= previous.jsonBytes;
    ns.endedBytes = (ns.endedBytes ?? 0) + previous.jsonBytes;
  }

  /** Reads the previous version, because its head doesn't contain the indexed values. */
  private updateFieldIndexes({ ns, id, indexes, previous, version }: UnindexedChange): void {
    const row = previous && this.rows.get(changeKey(ns, previous.commitSeq, previous.operation));
    if (previous && !row) throw new Error(`missing version at commit position ${previous.commitSeq}`);
    this.workBytes += (previous?.jsonBytes ?? 0) + (version?.jsonBytes ?? 0);
    changeFieldRows({ rows: this.rows, ns, id }, indexes, row && new ChangeRow(row), version);
  }
}

function addLabelChanges(changes: LabelChange[], { ns, id, previous, version }: UnindexedChange): void {
  const [before, after] = [previous?.labels, version?.labels];
  if (before && after && equalBytes(before, after)) return;
  if (before) changes.push({ ns, id, labels: before, isPut: false, other: after });
  if (after) changes.push({ ns, id, labels: after, isPut: true, other: before });
}

export function emptyNamespace(name: string, number: number): OpenNamespace {
  const none = 0 as CommitSeq;
  return opened(name, { number, commitSeq: none, compactedThrough: none, objects: 0, bytes: 0, changes: 0 });
}

/** Lists every field, so that all open namespaces share their optimized code. */
function opened(name: string, row: NamespaceRow): OpenNamespace {
  return {
    name,
    number: row.number,
    commitSeq: row.commitSeq,
    compactedThrough: row.compactedThrough,
    objects: row.objects,
    bytes: row.bytes,
    changes: row.changes,
    historyBytes: row.historyBytes,
    trimmedThrough: row.trimmedThrough,
    erasedThrough: row.erasedThrough,
    removalId: row.removalId,
    fieldIndexes: undefined,
    endedBytes: 0,
  } satisfies Record<keyof OpenNamespace, unknown>;
}
