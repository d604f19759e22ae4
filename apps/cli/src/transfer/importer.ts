import { type Client, type Namespace, type PutObject, type Stream, stringifyJson } from '#client';
import {
  InputError,
  JsonNumber,
  LIMITS,
  readTime,
  RUN_IDS,
  RUN_TYPES,
  type Tags,
  UNFINISHED_STATUSES,
} from '#contracts';
import { ExportedCommits, type Fields, isRefusal, REQUEST_CHARACTERS } from './exported-commits';
import type { Progress } from './progress';
import type { FileRecord } from './records';

/** Fields of an exported object that a put accepts, and those that the server assigns. */
const STORED = ['id', 'type', 'body', 'tags', 'parents', 'ttl_seconds', 'not_before', 'attempts'];
const ASSIGNED = [
  'ns',
  'commit',
  'commit_seq',
  'created_seq',
  'merge_order',
  'created_at',
  'ts',
  'by',
  'trace',
  'trigger',
  'expires_at',
];

const QUEUE_TYPES: readonly unknown[] = [RUN_TYPES.queue, RUN_TYPES.laterQueue, RUN_TYPES.agentQueue];

/** Stores exported objects in the order of their commits, and other records in the order of the file. */
export class Importer {
  expired = 0;
  private readonly namespace: Namespace;
  private readonly commits: ExportedCommits;
  private readonly batch = new Map<string, { readonly object: PutObject; readonly line: number }>();
  private batchCharacters = 0;
  /** Stored last, because a worker would start them before their events and results are there. */
  private readonly unfinishedRuns: Parameters<ExportedCommits['add']>[] = [];
  /** The ids of the imported streams of runs that are not closed. */
  private readonly openEvents = new Set<string>();
  private stream: Stream | undefined;
  private skippedStream: string | undefined;

  constructor(
    client: Client,
    ns: string,
    private readonly progress: Progress,
    private readonly options: { readonly idField?: string; readonly nowMs: () => number },
  ) {
    this.namespace = client.namespace(ns);
    this.commits = new ExportedCommits(client, ns, progress);
  }

  /** Throws an {@link InputError} for a record that is neither an object nor a part of a stream. */
  async add({ value, line, characters }: FileRecord): Promise<void> {
    if (typeof value !== 'object' || value === null || Array.isArray(value) || value instanceof JsonNumber)
      throw new InputError(`line ${line}: the record is not a JSON object.`);
    const fields = value as Fields;
    const { idField } = this.options;
    if (idField === undefined && typeof fields['stream'] === 'string' && !('id' in fields)) {
      await this.flush();
      this.progress.line = line;
      return this.addToStream(fields['stream'], fields);
    }
    const object =
      idField === undefined
        ? this.exportedObject(fields, line)
        : { id: idOf(fields, idField, line), body: fields };
    if (object === undefined) return;
    if (idField === undefined && typeof fields['commit_seq'] === 'number') {
      await this.flushBatch();
      const { created_at, expires_at, ttl_seconds = object.ttl_seconds } = fields;
      const exported = { ...object, created_at, expires_at, ttl_seconds };
      // The server rebuilds the queues, in the order in which it gets the runs.
      if (isQueue(object)) return void this.progress.objects++;
      if (!isUnfinishedRun(object)) return this.commits.add(exported, fields, line);
      const sentSeq = fields['created_seq'] ?? fields['commit_seq'];
      return void this.unfinishedRuns.push([exported, { ...fields, commit_seq: sentSeq }, line]);
    }
    await this.commits.flush();
    const isFull =
      this.batch.size === LIMITS.batchOperations || this.batchCharacters + characters > REQUEST_CHARACTERS;
    if (isFull || this.batch.has(object.id)) await this.flushBatch();
    this.batch.set(object.id, { object, line });
    this.batchCharacters += characters;
  }

  /** Stores the gathered objects. */
  async flush(): Promise<void> {
    await this.commits.flush();
    await this.flushBatch();
  }

  private async flushBatch(): Promise<void> {
    const batch = [...this.batch.values()];
    this.batch.clear();
    this.batchCharacters = 0;
    this.progress.line = batch[0]?.line ?? this.progress.line;
    if (batch.length > 1 && (await this.storeTogether(batch.map(({ object }) => object)))) return;
    // One by one, the error belongs to one line.
    for (const { object, line } of batch) {
      this.progress.line = line;
      await this.namespace.put(object);
      this.progress.objects++;
    }
  }

  async end(): Promise<void> {
    await this.flush();
    if (this.stream) throw this.incompleteStream();
    await this.closeEventsWithoutRuns();
    for (const run of this.unfinishedRuns.splice(0)) await this.commits.add(...run);
    await this.commits.flush();
  }

  /** A parent waits for a missing child while the events of that child are open, because the child may still follow. */
  private async closeEventsWithoutRuns(): Promise<void> {
    if (this.unfinishedRuns.length === 0) return;
    for (const [run] of this.unfinishedRuns) this.openEvents.delete((run['tags'] as Tags)['events'] ?? '');
    for (const id of this.openEvents) await this.namespace.stream(id).close();
  }

  /** Returns false if the server has refused the batch. */
  private async storeTogether(objects: readonly PutObject[]): Promise<boolean> {
    try {
      await this.namespace.batch(objects.map((object) => ({ op: 'put', ...object })));
      this.progress.objects += objects.length;
      return true;
    } catch (error) {
      if (isRefusal(error)) return false;
      throw error;
    }
  }

  /** Returns a put that expires with the object, or `undefined` if that time has passed. */
  private exportedObject(fields: Fields, line: number): (PutObject & { readonly id: string }) | undefined {
    const unknown = Object.keys(fields).find((name) => !STORED.includes(name) && !ASSIGNED.includes(name));
    if (unknown !== undefined || !('body' in fields)) {
      const cause =
        unknown === undefined ? 'has no body' : `has the unknown field ${JSON.stringify(unknown)}`;
      throw new InputError(
        `line ${line}: the record ${cause}. To store each record as a body, name its id with --id-field.`,
      );
    }
    const object = Object.fromEntries(Object.entries(fields).filter(([name]) => STORED.includes(name)));
    const seconds = this.secondsUntil(fields['expires_at'], line);
    if (seconds === undefined || seconds > 0)
      return { ...object, id: idOf(fields, 'id', line), ...(seconds && { ttl_seconds: seconds }) };
    this.expired++;
    return undefined;
  }

  private secondsUntil(time: unknown, line: number): number | undefined {
    if (time === undefined || time === null) return undefined;
    const read = readTime(typeof time === 'string' ? time : '');
    if ('reason' in read) throw new InputError(`line ${line}: expires_at ${read.reason}`);
    return Math.ceil((read.timeMs - this.options.nowMs()) / 1_000);
  }

  private async addToStream(id: string, fields: Fields): Promise<void> {
    const { content_type: contentType, messages, base64, closed } = fields;
    if (typeof contentType === 'string') return this.beginStream(id, contentType, fields);
    if (id === this.skippedStream) return;
    const { stream } = this;
    const mistake = (cause: string): InputError => new InputError(`line ${this.progress.line}: ${cause}.`);
    if (stream?.id !== id)
      throw mistake(`no earlier line has the content_type of the stream ${JSON.stringify(id)}`);
    if (Array.isArray(messages)) {
      await stream.appendAll(messages);
      this.progress.streamBytes += Buffer.byteLength(stringifyJson(messages));
    } else if (typeof base64 === 'string') {
      const bytes = Buffer.from(base64, 'base64');
      if (bytes.toString('base64') !== base64) throw mistake('the field base64 is not valid base64');
      await stream.append(bytes);
      this.progress.streamBytes += bytes.length;
    } else if (typeof closed === 'boolean') {
      if (closed) await stream.close();
      else if (id.startsWith(RUN_IDS.events)) this.openEvents.add(id);
      this.stream = undefined;
      this.progress.streams++;
    } else throw mistake('a line of a stream needs content_type, messages, base64 or closed');
  }

  /** Replaces a stream with this id, so that a repeated import doesn't append twice. */
  private async beginStream(id: string, contentType: string, fields: Fields): Promise<void> {
    if (this.stream) throw this.incompleteStream();
    const { ttl_seconds: ttlSeconds, expires_at: expiresAt } = fields as {
      ttl_seconds?: number;
      expires_at?: string;
    };
    this.skippedStream = (this.secondsUntil(expiresAt, this.progress.line) ?? 1) > 0 ? undefined : id;
    if (this.skippedStream !== undefined) return void this.expired++;
    const stream = this.namespace.stream(id);
    await stream.delete();
    this.stream = await stream.create({
      contentType,
      ...(ttlSeconds === undefined ? { expiresAt } : { ttlSeconds }),
    });
  }

  private incompleteStream(): InputError {
    return new InputError(
      `line ${this.progress.line}: the stream ${JSON.stringify(this.stream?.id)} is incomplete. The file may be cut off.`,
    );
  }
}

function isQueue({ id = '', type }: PutObject): boolean {
  return id.startsWith(RUN_IDS.queue) && QUEUE_TYPES.includes(type);
}

function isUnfinishedRun({ type, tags }: PutObject): boolean {
  return type === RUN_TYPES.run && UNFINISHED_STATUSES.some((status) => status === tags?.['status']);
}

function idOf(fields: Fields, name: string, line: number): string {
  const id = Object.hasOwn(fields, name) ? fields[name] : undefined;
  if (id instanceof JsonNumber) return id.text;
  if ((typeof id === 'string' && id !== '') || typeof id === 'number') return String(id);
  const cause = id === undefined ? 'is missing' : 'must be a number, or text that is not empty';
  throw new InputError(`line ${line}: the field ${JSON.stringify(name)} with the id ${cause}.`);
}
