// A list of texts of any size, with atomic changes at its end. See sdks/session-log/FORMAT.md.
import { IntegrityError, PreconditionFailedError, StorageFullError } from '../errors.js';
import { randomId } from '../ids.js';
import type { BatchOperation, StoredObject } from '../objects.js';
import { EXPIRING_FORMAT, expiring, type Expiry, type Marker, type Put, Renewal } from './expiry.js';
import { ignore, type Objects, unchanged } from './objects.js';
import { bytesOf, type Message, previewOf, readable, segment, type SessionStatus, wordsOf } from './texts.js';

export const HEAD = 'session.head';
export const CHUNK = 'session.chunk';
/** The tag of a head and its chunks. Adapters have their own tags with the name `owner`. */
export const OWNER = 'owned_by';
const UNLISTED_HEAD = 'session.log';
const LASTING_FORMAT = 1;
/** Fits into a request of 1 MiB together with a head, even at four bytes per character. */
const PART_CHARACTERS = 131_072;
const NAME_CHARACTERS = 16_384;
const PARTS_PER_READ = 8;
/** Even the largest chunks fit into one commit. */
const CHUNKS_PER_PATCH = 8;

/** The body of a head, without the fields of its adapter. */
export interface HeadBody {
  /** 2 if the session has or had a time to live, otherwise 1. */
  readonly format: number;
  /** A random id, which changes when the log is deleted and created again. */
  readonly generation: string;
  /** The number of chunks. */
  readonly length: number;
  /** The id of the session, as JSON text. */
  readonly name?: string;
  /** The last item with a text. */
  readonly message?: Message | null;
  /** The bytes of all chunks. */
  readonly size?: number;
  /** The user or scope, from the framework or the application. */
  readonly owner?: string | null;
  /** The title that the application has set. */
  readonly title?: string;
  /** In a main log: the period in which all objects of the session were written or renewed. */
  readonly period?: string;
  /** In another log: the generation of the main log with which it expires. */
  readonly main?: string;
}
type Head = StoredObject<HeadBody>;
interface Inline {
  readonly text: string;
}
/** A part of an attachment. */
export interface AttachmentSlice {
  /** The length of the whole attachment. */
  readonly length: number;
  /** The requested characters. */
  readonly text: string;
}
interface Upload {
  readonly upload: string;
  readonly parts: number;
  readonly size?: number;
}
type Chunk = Inline | Upload;

/** A result of {@link SessionLog.readVersions}. */
export interface ChunkVersion {
  /** The text of the chunk. */
  readonly text: string;
  /** The commit position of its last write. */
  readonly commitSeq: number;
}

/** Describe a session in lists. An absent label keeps its value, and an empty one removes it. */
export interface SessionLabels {
  /** The user, by whom lists and searches can filter. */
  readonly owner?: string | undefined;
  /** Up to 200 characters are stored. */
  readonly title?: string | undefined;
}

/** One atomic change of a log. */
export interface Change extends SessionLabels {
  /** The number of chunks to keep. Default: all. */
  readonly keep?: number;
  /** The chunk to append after them. */
  readonly text?: string | undefined;
  /** The id of the session. Lists skip a log without one. */
  readonly name?: string;
  /** The readable form of `text`, for searches. Lists show the last one. */
  readonly messages?: readonly Message[];
  /** Default `idle`. */
  readonly status?: SessionStatus;
  /** Further fields of the head, which replace the earlier ones. */
  readonly fields?: object;
  /** Further tags of the head, which replace the earlier ones. */
  readonly tags?: Readonly<Record<string, string>>;
  /** Up to 120 further operations of the same commit. */
  readonly operations?: readonly BatchOperation[];
}

/** Another writer has changed the log, or an object that a commit depends on. */
export class Conflict extends Error {}

/** An object of the snapshot was replaced or deleted. */
export class Missing extends Conflict {}

/** The log was changed in preparation of a commit, which needs a new snapshot. */
export class Prepared extends Error {}

/** A snapshot of one log, which can commit one change. Created by {@link SessionLogs.transact}. */
export class SessionLog {
  private snapshot = new Map<string, StoredObject>();
  private newGeneration = randomId();
  /** A large text that is stored but not committed. Retries reuse it, or small writes would always be faster. */
  private staged: { readonly text: string; readonly chunk: Upload; readonly prefix: string } | undefined;
  private readonly sessionPrefix: string;
  private readonly mainPrefix: string;
  private readonly ids: Readonly<Record<'head' | 'main' | 'marker', string>>;

  /** @internal */
  constructor(
    private readonly objects: Objects,
    private readonly expiry: Expiry,
    private readonly framework: string,
    private readonly prefix: string,
    main?: string,
  ) {
    this.sessionPrefix = main?.replace(/[^/]+\/$/, '') ?? prefix;
    this.mainPrefix = main ?? prefix;
    this.ids = { head: `${prefix}head`, main: `${this.mainPrefix}head`, marker: `${this.mainPrefix}renewal` };
  }

  /** The head, if the log exists. A renewal of the time to live changes its `commit_seq`. */
  get head(): StoredObject<HeadBody> | undefined {
    const head = this.snapshot.get(this.ids.head) as Head | undefined;
    return head && !hasExpired(head, this.main) ? head : undefined;
  }

  /** The number of chunks. */
  get length(): number {
    return this.head?.body.length ?? 0;
  }

  /** A random id, which changes when the log is deleted and created again. */
  get generation(): string {
    return this.head?.body.generation ?? this.newGeneration;
  }

  /** The status that the last commit has set. */
  get status(): SessionStatus {
    return (this.head?.tags['status'] ?? 'idle') as SessionStatus;
  }

  /** Returns the id of an object that is deleted with the log, and expires with it. */
  idOf(path: string): string {
    return `${this.prefix}log/${this.generation}/${path}`;
  }

  /** Returns the texts of the chunks from this index to the end. */
  async read(from = 0): Promise<string[]> {
    return (await this.readVersions(from)).map(({ text }) => text);
  }

  /** Like `read`, with the commit position of the last write to each chunk. */
  async readVersions(from = 0): Promise<ChunkVersion[]> {
    const versions = [];
    for (const { body, commit_seq: commitSeq } of await this.get<Chunk>('chunk', from, this.length))
      versions.push({ text: await this.textOf(body), commitSeq });
    return versions;
  }

  /**
   * Stores a text of any size outside the chunks, unless this name has one. It expires and is deleted with the log. A
   * transaction with `load` would read all attachments.
   */
  async attach(name: string, text: string): Promise<void> {
    const id = this.idOf(`attachment/${segment(name)}`);
    if ((await this.objects.get([id]))[0]) return;
    await this.prepare();
    const body = await this.stage(text);
    await this.objects
      .batch(this.withTtl({ op: 'put', ...unchanged(id, undefined), body }))
      .catch(throwConflict);
    this.staged = undefined;
  }

  /** Returns the text of an attachment, if it exists. */
  async attachment(name: string): Promise<string | undefined> {
    const [found] = await this.objects.get<Upload>([this.idOf(`attachment/${segment(name)}`)]);
    return found && this.textOf(found.body);
  }

  /**
   * Returns the length of an attachment that consists of ASCII, and the characters that `slice(start, end)` would return.
   * It reads only the parts that contain them.
   */
  async attachmentSlice(name: string, start: number, end = Infinity): Promise<AttachmentSlice | undefined> {
    const [found] = await this.objects.get<Upload>([this.idOf(`attachment/${segment(name)}`)]);
    if (!found) return undefined;
    const { size: length = 0, parts } = found.body;
    const first = start < 0 ? Math.max(0, length + start) : start;
    const firstPart = Math.floor(first / PART_CHARACTERS);
    const endPart = Math.min(Math.ceil(end / PART_CHARACTERS), parts);
    const text = await this.textOf({ ...found.body, parts: endPart }, firstPart);
    const skipped = firstPart * PART_CHARACTERS;
    return { length, text: text.slice(first - skipped, end - skipped) };
  }

  /** Commits only these labels. `name` is the id of the session, in case the log has none. */
  label(labels: SessionLabels, name?: string): Promise<void> {
    const { head, status } = this;
    const stored = head?.body.name === undefined ? name : (JSON.parse(head.body.name) as string);
    return this.commit({ ...labels, name: stored, status, fields: head?.body, tags: head?.tags });
  }

  /** Applies a change if the snapshot is still current. */
  async commit(change: Change): Promise<void> {
    const { keep = this.length, text, messages = [] } = change;
    await this.prepare();
    const removed = await this.get<Chunk>('chunk', keep, this.length);
    const operations = [...(change.operations ?? [])];
    const owner = this.ownerTagAfter(change);
    if (owner !== this.head?.tags[OWNER]) await this.tagChunks(keep, owner);
    if (text !== undefined) {
      const chunk = text.length > PART_CHARACTERS ? await this.stage(text) : { text };
      const body = { ...chunk, words: wordsOf(messages) || undefined };
      operations.push({
        op: 'put',
        id: this.idOf(`chunk/${keep}`),
        type: CHUNK,
        body,
        ...(owner && { tags: { [OWNER]: owner } }),
      });
    }
    const head = this.headOperations(await this.headAfter(change, removed));
    await this.objects.batch(...head, ...operations.map((one) => this.withTtl(one))).catch(throwConflict);
    if (this.staged?.text === text) this.staged = undefined;
    // A committed change must not be reported as failed. Reads ignore the objects that remain.
    for (const chunk of removed) if ('upload' in chunk.body) await this.discard(this.partsOf(chunk.body));
    for (const chunk of removed.slice(text === undefined ? 0 : 1))
      await this.objects.batch({ op: 'delete', ...unchanged(chunk.id, chunk) }).catch(ignore());
  }

  /** @internal */
  async refresh(load: boolean): Promise<void> {
    const found = await (load && this.isMain
      ? this.objects.query({ prefix: this.prefix })
      : this.objects.get([...new Set(Object.values(this.ids))]));
    this.snapshot = new Map(found.flatMap((one) => (one ? [[one.id, one]] : [])));
    this.newGeneration = randomId();
    checkFormat(this.snapshot.get(this.ids.head));
    checkFormat(this.main);
  }

  /** @internal */
  async unstage(): Promise<void> {
    if (this.staged) await this.discard(this.staged.prefix);
    this.staged = undefined;
  }

  private get isMain(): boolean {
    return this.prefix === this.mainPrefix;
  }

  private get main(): Head | undefined {
    return this.snapshot.get(this.ids.main) as Head | undefined;
  }

  private get marker(): Marker | undefined {
    return this.snapshot.get(this.ids.marker) as Marker | undefined;
  }

  /** Ensures that a commit can set the time to live of the main head. */
  private async prepare(): Promise<void> {
    const { objects, expiry, head, main, marker } = this;
    if (main) {
      // An adapter without expiry can have added this log since the last renewal.
      const isLeftOut = expiry.head && head && !head.ttl_seconds;
      if (expiry.allowsCommit(main, marker) && !isLeftOut) return;
      const renewal = new Renewal(objects, expiry, this.sessionPrefix, main);
      await renewal.advance(this.ids.marker, marker).catch(throwConflict);
    } else {
      if (!expiry.head || this.isMain) return;
      await new SessionLog(objects, expiry, this.framework, this.mainPrefix).commit({});
    }
    throw new Prepared();
  }

  private ownerTagAfter({ owner }: Change): string | undefined {
    if (owner === undefined) return this.head?.tags[OWNER];
    return owner === '' ? undefined : segment(owner);
  }

  /** A search filters chunks by their own tags. */
  private async tagChunks(count: number, owner: string | undefined): Promise<void> {
    const patch = { tags: { [OWNER]: owner ?? null } };
    const check = { op: 'check', ...unchanged(this.ids.head, this.head) } as const;
    for (let from = 0; from < count; from += CHUNKS_PER_PATCH) {
      const patches = Array.from(
        { length: Math.min(CHUNKS_PER_PATCH, count - from) },
        (_, at) => ({ op: 'patch', id: this.idOf(`chunk/${from + at}`), patch }) as const,
      );
      await this.objects.batch(check, ...patches).catch(throwConflict);
    }
  }

  private async headAfter(change: Change, removed: readonly StoredObject<Chunk>[]): Promise<Put> {
    const { text, name, messages = [], status = 'idle' } = change;
    const [before, kept] = [this.head?.body, this.length - removed.length];
    const length = text === undefined ? kept : kept + 1;
    const size =
      before?.size === undefined
        ? await this.sizeOf(await this.get('chunk', 0, kept))
        : before.size - (await this.sizeOf(removed));
    const title = readable(change.title ?? before?.title ?? '') || undefined;
    const tags: Record<string, string> = { ...change.tags, framework: this.framework, status };
    const owner = this.ownerTagAfter(change);
    if (owner === undefined) delete tags[OWNER];
    else tags[OWNER] = owner;
    return {
      op: 'put',
      ...unchanged(this.ids.head, this.snapshot.get(this.ids.head)),
      type: name !== undefined && this.isMain ? HEAD : UNLISTED_HEAD,
      tags,
      body: {
        ...change.fields,
        generation: this.generation,
        length,
        name: name === undefined ? undefined : JSON.stringify(String(name).slice(0, NAME_CHARACTERS)),
        message: previewOf(messages) ?? (removed.length === 0 ? before?.message : null) ?? null,
        steps: length,
        size: size + bytesOf(text ?? ''),
        owner: readable(change.owner ?? before?.owner ?? '') || null,
        title,
        words: title,
      },
    };
  }

  private headOperations(put: Put): BatchOperation[] {
    const { expiry, main, ids } = this;
    const format = expiry.head ? EXPIRING_FORMAT : (main?.body.format ?? LASTING_FORMAT);
    const headWith = (fields: object, seconds: number | null): Put =>
      expiring({ ...put, body: { ...(put.body as object), format, ...fields } }, seconds);
    if (format === LASTING_FORMAT) return [headWith({}, null)];
    if (!main) {
      const marker = expiry.marker(ids.marker);
      return [headWith({ period: marker.body.period }, expiry.head), marker];
    }
    const checks = expiry.head ? [{ op: 'check', ...unchanged(ids.marker, this.marker) } as const] : [];
    if (this.isMain) return [headWith({ period: main.body.period }, expiry.head), ...checks];
    const activity = {
      op: 'patch',
      ...unchanged(ids.main, main),
      patch: { ttl_seconds: expiry.head },
    } as const;
    return [headWith({ main: main.body.generation }, expiry.objects), activity, ...checks];
  }

  private withTtl(operation: BatchOperation): BatchOperation {
    const isOwn = operation.op === 'put' && operation.id?.startsWith(this.idOf(''));
    return isOwn ? expiring(operation, this.expiry.objects) : operation;
  }

  private async sizeOf(chunks: readonly StoredObject<Chunk>[]): Promise<number> {
    let size = 0;
    for (const { body } of chunks) size += (body as Upload).size ?? bytesOf(await this.textOf(body));
    return size;
  }

  private async get<Body>(folder: string, from: number, to: number): Promise<StoredObject<Body>[]> {
    const version = this.head?.commit_seq;
    if (version === undefined || from >= to) return [];
    const ids = Array.from({ length: to - from }, (_, index) => this.idOf(`${folder}/${from + index}`));
    const loaded = ids.map((id) => this.snapshot.get(id));
    const found = loaded.includes(undefined) ? await this.objects.get(ids) : loaded;
    if (found.includes(undefined)) throw new Missing();
    if (found.some((object) => object && object.commit_seq > version)) {
      // After a renewal, or in a copy of a namespace, chunks can be newer than their head.
      const [head] = await this.objects.get([this.ids.head]);
      if (head?.commit_seq !== version) throw new Conflict();
    }
    return found as StoredObject<Body>[];
  }

  private async textOf(chunk: Chunk, firstPart = 0): Promise<string> {
    if ('text' in chunk) return chunk.text;
    let text = '';
    for (let from = firstPart; from < chunk.parts; from += PARTS_PER_READ) {
      const to = Math.min(from + PARTS_PER_READ, chunk.parts);
      for (const { body } of await this.get<Inline>(`part/${chunk.upload}`, from, to)) text += body.text;
    }
    return text;
  }

  private async stage(text: string): Promise<Upload> {
    if (this.head === undefined) {
      // A deletion would take the parts of a generation without a head for leftovers.
      await this.commit({});
      throw new Prepared();
    }
    const { staged } = this;
    if (staged?.text === text && staged.prefix === this.partsOf(staged.chunk)) {
      // The parts of a stalled writer can expire, and the first one is the oldest.
      if (!this.expiry.head || (await this.objects.get([`${staged.prefix}0`]))[0]) return staged.chunk;
    }
    await this.unstage();
    const chunk = { upload: randomId(), parts: 0, size: bytesOf(text) };
    for (let start = 0; start < text.length; chunk.parts++) {
      let end = start + PART_CHARACTERS;
      // The server rejects half of a surrogate pair.
      if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end--;
      const id = `${this.partsOf(chunk)}${chunk.parts}`;
      try {
        await this.objects.batch(this.withTtl({ op: 'put', id, body: { text: text.slice(start, end) } }));
      } catch (error) {
        // The earlier parts would keep the storage full.
        if (error instanceof StorageFullError) await this.discard(this.partsOf(chunk));
        throw error;
      }
      start = end;
    }
    this.staged = { text, chunk, prefix: this.partsOf(chunk) };
    return chunk;
  }

  private discard(prefix: string): Promise<void> {
    return this.objects.deletePrefix(prefix).catch(ignore());
  }

  private partsOf({ upload }: Upload): string {
    return this.idOf(`part/${upload}/`);
  }
}

export function throwConflict(error: unknown): never {
  throw error instanceof PreconditionFailedError ? new Conflict() : error;
}

export function checkFormat(head: StoredObject | undefined): void {
  const format = (head?.body as HeadBody | null | undefined)?.format;
  if (head && format !== LASTING_FORMAT && format !== EXPIRING_FORMAT)
    throw new IntegrityError(
      `${head.id} in ${head.ns} has an unknown format; upgrade the adapter or use another namespace`,
    );
}

export const hasExpired = ({ body }: Head, main: Head | undefined): boolean =>
  body.main !== undefined && body.main !== main?.body.generation;
