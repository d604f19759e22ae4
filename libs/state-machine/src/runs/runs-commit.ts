import { decodeUtf8, encodeCommand, encodeUtf8, viewCommand, type WriteView } from '#codec';
import type {
  ChangeBatch,
  CommitSeq,
  DeleteOperation,
  Provenance,
  PutOperation,
  StreamAppend,
  StreamOperation,
  StreamResult,
  Tags,
} from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { applyWrite, type WriteContext } from '../objects/apply-write';
import { readVersion } from '../query/matches';
import { HeadRow, readLabels } from '../rows/head-row';
import { Table } from '../store/format';
import { headKey, namespacePrefix, prefixRange } from '../store/keys';
import type { Steps } from '../store/steps';
import { applyOperation, commitStreams, noteStreamChange } from '../streams/apply-streams';
import { isUnexpired, readStreamRow, type StreamRow } from '../streams/stream-row';

/** Bytes that one command reads before it leaves the rest to the next. Fixed, because logs are replayed. */
const BUDGET_BYTES = 4_194_304;
/** The share of the budget that any object takes, however small it is. */
const OBJECT_BYTES = 512;
const ORDERS = 4_096;

export type CommitContext = Omit<WriteContext, 'amendRun'>;

/**
 * The changes of objects and streams in one namespace that become one commit. Streams change at once. Objects are stored
 * by {@link finish}, each in its last form; until then, reads return the stored versions.
 */
export class RunsCommit {
  readonly state: BatchState;
  readonly tsMs: number;
  readonly seq: CommitSeq;
  private readonly objects = new Map<string, PutOperation | DeleteOperation>();
  private readonly streams = new Map<string, StreamAppend | undefined>();
  private createdStreams = 0;
  private spentBytes = 0;
  private orders = 0;

  constructor(
    private readonly context: CommitContext,
    private readonly name: string,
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

  get isSpent(): boolean {
    return this.spentBytes >= BUDGET_BYTES;
  }

  /** Returns a number that grows with each call and each commit, so that a replay can repeat the order of outcomes. */
  nextOrder(): number {
    return this.seq * ORDERS + Math.min(this.orders++, ORDERS - 1);
  }

  spend(bytes: number): void {
    this.spentBytes += bytes;
    this.state.workBytes += bytes;
  }

  head(id: string): HeadRow | undefined {
    const row = this.state.rows.get(this.headKey(id));
    const head = row && new HeadRow(row);
    return head?.isLive(this.tsMs) ? head : undefined;
  }

  /** Unlike the other reads, this one includes the changes of this commit. */
  has(id: string): boolean {
    const changed = this.objects.get(id);
    return changed ? changed.op === 'put' : this.head(id) !== undefined;
  }

  /** Returns the tags of an object of this type, which is cheaper than its body. */
  tags(id: string, wanted: string): Tags | undefined {
    const head = this.head(id);
    const labels = head && readLabels(head.labels);
    return labels?.type === wanted ? labels.tags : undefined;
  }

  json(head: HeadRow): Uint8Array {
    this.spend(OBJECT_BYTES + head.jsonBytes);
    return readVersion(this.state.rows, this.ns, head).json;
  }

  put(operation: PutOperation): void {
    this.objects.set(operation.id, operation);
  }

  delete(id: string): void {
    if (this.head(id)) this.objects.set(id, { op: 'delete', id });
    else this.objects.delete(id);
  }

  /** Deletes the objects with a prefix. Returns `false` if some remain for the next command. */
  deleteAll(prefix: string): boolean {
    for (const id of [...this.objects.keys()]) if (id.startsWith(prefix)) this.delete(id);
    const idStart = namespacePrefix(Table.heads, this.ns).length;
    const limit = Math.max(1, Math.ceil((BUDGET_BYTES - this.spentBytes) / OBJECT_BYTES));
    const found = [...this.state.rows.scan({ ...prefixRange(this.headKey(prefix)), limit: limit + 1 })];
    for (const [key] of found.slice(0, limit)) {
      this.spend(OBJECT_BYTES);
      this.delete(decodeUtf8(key, idStart));
    }
    return found.length <= limit;
  }

  stream(id: string): StreamRow | undefined {
    const stream = readStreamRow(this.state.rows, this.ns, id);
    return stream && !stream.isGone && isUnexpired(stream, this.tsMs) ? stream : undefined;
  }

  changeStream(operation: StreamOperation): StreamResult {
    const { state, name: ns, seq, tsMs } = this;
    const index = operation.op === 'create' ? this.createdStreams++ : 0;
    const result = applyOperation({ state, ns, seq, tsMs }, operation, index);
    noteStreamChange(this.streams, operation, result);
    return result;
  }

  /** Makes the readers of a stream read it again. */
  wakeReaders(id: string): void {
    this.streams.set(id, undefined);
  }

  *finish(): Steps<readonly ChangeBatch[]> {
    const { state, name: ns, tsMs, provenance, streams } = this;
    let objects: ChangeBatch | undefined;
    if (this.objects.size > 0) {
      const operations = [...this.objects.values()];
      const write = {
        kind: 'write',
        ns,
        operations,
        provenance,
        withCreatedAt: true,
        countsHistory: true,
      } as const;
      const view = viewCommand(encodeCommand(write, tsMs)) as WriteView;
      const { outcome, changes } = yield* applyWrite(view, this.context);
      if (outcome.kind === 'rejected') throw new Error(`a write of runs was rejected: ${outcome.code}`);
      [objects] = changes;
    }
    const namespace = state.namespace(ns);
    if (streams.size === 0 || !namespace) return objects ? [objects] : [];
    return [{ ...commitStreams(state, namespace, [...streams.keys()], { objects }), appends: streams }];
  }

  private headKey(id: string): Uint8Array {
    const bytes = encodeUtf8(id);
    return headKey(this.ns, bytes, 0, bytes.length);
  }
}
