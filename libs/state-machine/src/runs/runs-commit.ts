import { decodeUtf8, encodeCommand, encodeUtf8, viewCommand, type WriteView } from '#codec';
import type {
  ChangeBatch,
  CommitSeq,
  Operation,
  OperationResult,
  Provenance,
  PutOperation,
  RunTiming,
  StreamAppend,
  StreamOperation,
  StreamResult,
  Tags,
} from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { fieldsAt } from '../json/json-members';
import { applyWrite, type WriteContext } from '../objects/apply-write';
import { readVersion } from '../query/matches';
import type { ChangeRow } from '../rows/change-row';
import { HeadRow, readLabels } from '../rows/head-row';
import { Rules } from '../rows/rules-row';
import { Table } from '../store/format';
import { headKeyOf, namespacePrefix, prefixRange } from '../store/keys';
import type { Steps } from '../store/steps';
import { applyOperation, commitStreams, noteStreamChange } from '../streams/apply-streams';
import { isUnexpired, readStreamRow, type StreamRow } from '../streams/stream-row';

/** The work of reading, of deleting and of storing an object, however small it is. Fixed, because logs are replayed. */
const OBJECT_BYTES = 512;
const DELETION_BYTES = 3_072;
const PUT_BYTES = 6_144;
/** The work of copying one field of a run, or one id of a list. */
export const ITEM_BYTES = 8;
/** Before the rules of the budget, a command of runs counted only its reads, up to this limit. */
const UNBUDGETED_BYTES = 4_194_304;
/** The orders of one commit. */
export const ORDERS = 4_096;

export type CommitContext = Pick<WriteContext, 'state' | 'builder' | 'tsMs'>;

/** The command after which runs are repaired. */
export type Cause = Partial<Pick<WriteView, 'ns' | 'provenance' | 'merge'>>;

/** Builds the last form of an object. */
type Put = () => PutOperation;

/**
 * The changes of objects and streams in one namespace that become one commit. Streams change at once. Objects are stored
 * by {@link finish}, each in its last form; until then, reads return the stored versions.
 */
export class RunsCommit {
  readonly state: BatchState;
  readonly tsMs: number;
  readonly seq: CommitSeq;
  private readonly objects = new Map<string, Put | 'delete'>();
  private readonly streams = new Map<string, StreamAppend | undefined>();
  /** The results of the operations of {@link beginWith}, once the commit is finished. */
  firstResults: readonly OperationResult[] = [];
  /** Set by the `Threads` of this commit. */
  timelines: { store(): readonly RunTiming[] } | undefined;
  private firstOperations: readonly Operation[] = [];
  private trigger: string | undefined;
  private createdStreams = 0;
  private readBytes = 0;
  private orders = 0;

  constructor(
    private readonly context: CommitContext,
    readonly name: string,
    readonly provenance: Provenance | undefined,
  ) {
    this.state = context.state;
    this.tsMs = context.tsMs;
    this.seq = (this.state.counters.commitSeq + 1) as CommitSeq;
  }

  /** The number of the namespace, or the one that it will get. */
  get ns(): number {
    return this.state.namespace(this.name)?.number ?? this.state.counters.nextNamespace;
  }

  /** Whether the command must leave its remaining work to a later one. */
  get isSpent(): boolean {
    return this.hasBudget ? this.state.budget.isSpent : this.readBytes >= UNBUDGETED_BYTES;
  }

  /** False while a log of 0.3 is replayed, and during the upgrade from that release. */
  get hasBudget(): boolean {
    return this.state.budget.isOn;
  }

  /** The version of the rules that apply to this commit. */
  get rules(): number {
    return this.hasBudget ? this.state.rulesVersion : Rules.runs;
  }

  get hasErrorRules(): boolean {
    return this.rules >= Rules.runErrors;
  }

  /** Returns a number that grows with each call and each commit, so that a replay can repeat the order of outcomes. */
  nextOrder(): number {
    return this.seq * ORDERS + Math.min(this.orders++, ORDERS - 1);
  }

  countRead(bytes: number): void {
    this.readBytes += bytes;
    this.state.spend(bytes);
  }

  head(id: string): HeadRow | undefined {
    const row = this.state.rows.get(this.headKey(id));
    const head = row && new HeadRow(row);
    return head?.isLive(this.tsMs) ? head : undefined;
  }

  /** Unlike the other reads, this one includes the changes of this commit. */
  has(id: string): boolean {
    const changed = this.objects.get(id);
    return changed ? changed !== 'delete' : this.head(id) !== undefined;
  }

  /** Returns the JSON of an object's body, also with the changes of this commit. Skips a stored one above a size. */
  body(id: string, limitBytes: number): string | undefined {
    const changed = this.objects.get(id);
    if (changed) return changed === 'delete' ? undefined : changed().bodyJson;
    const head = this.head(id);
    return head && head.jsonBytes <= limitBytes ? fieldsAt(this.json(head)).get('body') : undefined;
  }

  hasChanged(id: string): boolean {
    return this.objects.has(id);
  }

  /** Returns the tags of an object of this type, which is cheaper than its body. */
  tags(id: string, wanted: string): Tags | undefined {
    const head = this.head(id);
    const labels = head && readLabels(head.labels);
    return labels?.type === wanted ? labels.tags : undefined;
  }

  json(head: HeadRow): Uint8Array {
    return this.read(readVersion(this.state.rows, this.ns, head));
  }

  /** Returns the JSON of a version that is about to be parsed. That also pays for writing the version again. */
  read({ json }: ChangeRow): Uint8Array {
    this.countRead(OBJECT_BYTES + json.length);
    return json;
  }

  /** Adds the checked operations of a client, and the trigger whose run has requested them. */
  beginWith(operations: readonly Operation[], trigger: string | undefined): void {
    this.firstOperations = operations;
    this.trigger = trigger;
  }

  /** Only the last put of an object is built. */
  put(id: string, put: Put): void {
    if (!this.objects.has(id)) this.state.budget.spend(PUT_BYTES);
    this.objects.set(id, put);
  }

  delete(id: string): void {
    if (!this.head(id)) return void this.objects.delete(id);
    if (!this.objects.has(id)) this.state.budget.spend(DELETION_BYTES);
    this.objects.set(id, 'delete');
  }

  /**
   * Deletes the objects with a prefix. Returns `false` if some remain for the next command. It ends at an object that was
   * written after `throughSeq`.
   */
  deleteAll(prefix: string, throughSeq = Infinity): boolean {
    for (const id of this.objects.keys()) if (id.startsWith(prefix)) this.delete(id);
    const idStart = namespacePrefix(Table.heads, this.ns).length;
    const limit = Math.max(1, Math.ceil(this.deletionsLeft()));
    const found = [...this.state.rows.scan({ ...prefixRange(this.headKey(prefix)), limit: limit + 1 })];
    for (const [key, row] of found.slice(0, limit)) {
      if (new HeadRow(row).commitSeq > throughSeq) return true;
      this.countRead(OBJECT_BYTES);
      this.delete(decodeUtf8(key, idStart));
    }
    return found.length <= limit;
  }

  /** Counts the objects with a prefix up to a limit, including the new ones of this commit. */
  count(prefix: string, limit: number): number {
    let count = [...this.state.rows.scan({ ...prefixRange(this.headKey(prefix)), limit })].length;
    for (const [id, put] of this.objects)
      if (id.startsWith(prefix)) count += put === 'delete' ? -1 : this.head(id) ? 0 : 1;
    return Math.min(count, limit);
  }

  stream(id: string): StreamRow | undefined {
    const stream = readStreamRow(this.state.rows, this.ns, id);
    return stream && !stream.isGone && isUnexpired(stream, this.tsMs) ? stream : undefined;
  }

  changeStream(operation: StreamOperation): StreamResult {
    const { state, name: ns, seq, tsMs } = this;
    const index = operation.op === 'create' ? this.createdStreams++ : 0;
    const result = applyOperation({ state, ns, seq, tsMs }, operation, index);
    // A report without events only advances its producer, which no reader sees.
    const isEmpty = operation.op === 'append' && operation.data.length === 0 && !operation.isLast;
    if (!isEmpty || !this.hasBudget) noteStreamChange(this.streams, operation, result);
    return result;
  }

  /** Makes the readers of a stream read it again. */
  wakeReaders(id: string): void {
    this.streams.set(id, undefined);
  }

  /** Returns a number from 0 to below 1 that looks random, and is the same on all replicas. */
  shareOf(seed: string): number {
    return parseInt(this.state.digest(encodeUtf8(seed)).slice(0, 4), 16) / 0x1_0000;
  }

  *finish(): Steps<readonly ChangeBatch[]> {
    const { state, name: ns, tsMs, provenance, streams, firstOperations, trigger } = this;
    let objects: ChangeBatch | undefined;
    if (this.objects.size + firstOperations.length > 0) {
      const own = Array.from(this.objects, ([id, put]) =>
        put === 'delete' ? ({ op: 'delete', id } as const) : put(),
      );
      const write = {
        kind: 'write',
        ns,
        operations: [...firstOperations, ...own],
        provenance,
        withCreatedAt: true,
        countsHistory: true,
      } as const;
      const view = viewCommand(encodeCommand(write, tsMs)) as WriteView;
      const directChanges = state.touchedRuns.length;
      const { outcome, changes } = yield* applyWrite(view, { trigger, ...this.context });
      // These changes keep the invariant of runs, so they need no repair. But a new run can replace an expired one.
      for (const touched of state.touchedRuns.splice(directChanges))
        if (this.hasExpiredWithResults(touched.previous)) state.touchedRuns.push(touched);
      if (outcome.kind === 'rejected') throw new Error(`a write of runs was rejected: ${outcome.code}`);
      this.firstResults = outcome.results.slice(0, firstOperations.length);
      [objects] = changes;
    }
    const runTimings = this.timelines?.store();
    if (objects && runTimings?.length) objects = { ...objects, runTimings };
    const namespace = state.namespace(ns);
    if (streams.size === 0 || !namespace) return objects ? [objects] : [];
    return [{ ...commitStreams(state, namespace, [...streams.keys()], { objects }), appends: streams }];
  }

  private hasExpiredWithResults(head: HeadRow | undefined): boolean {
    return this.hasBudget && head?.isLive(this.tsMs) === false && 'kept' in readLabels(head.labels).tags;
  }

  private deletionsLeft(): number {
    if (this.hasBudget) return this.state.budget.leftBytes / (OBJECT_BYTES + DELETION_BYTES);
    return (UNBUDGETED_BYTES - this.readBytes) / OBJECT_BYTES;
  }

  private headKey(id: string): Uint8Array {
    return headKeyOf(this.ns, id);
  }
}
