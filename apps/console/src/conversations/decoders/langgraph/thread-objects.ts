// Reads the objects of one thread; see sdks/typescript/langgraph/FORMAT.md. The adapter's own reader needs Node.
import { Unzlib } from 'fflate';
import type { Namespace, StoredObject } from '#client';
import { Sha256 } from '../../../../../../sdks/typescript/client/src/streams/digest.js';
import { size } from '../../../values/format';
import { at, listAt, numberAt, textAt } from '../../fields';
import { decoding, deserialize, orPlaceholder, placeholderOf, Unreadable } from './serialized';

export const THREAD = 'langgraph.thread';
export const CHECKPOINT = 'langgraph.checkpoint';
export const WRITES = 'langgraph.writes';
export const DELETION = 'langgraph.deletion';
export const headId = (prefix: string): string => `${prefix}c//~`;

/** The limit for the decompressed bytes of one read, and for the cache. */
const LIMIT_BYTES = 128_000_000;
/** zlib expands data up to 1,032 times, so the limit is checked at least every 17 MB. */
const SLICE_BYTES = 16_384;
const SEGMENT_CHARACTERS = 100;
const DIGEST_CHARACTERS = 22;
/** Most reads need only the newest checkpoint and its writes. */
const FIRST_PAGE_OBJECTS = 16;
const PAGE_OBJECTS = 300;
/** `merge_order` is a fraction of a rank. */
const MERGE_ORDERS = 16_384;

/** A checkpoint, and the objects of its writes. */
export interface Found {
  readonly object: StoredObject;
  readonly writes: readonly StoredObject[];
}

export interface Write {
  readonly task: string;
  readonly channel: string;
  readonly read: () => unknown;
}

export class ThreadObjects {
  private readonly stored = new Map<string, StoredObject>();
  private readonly contents = new WeakMap<StoredObject, Uint8Array>();
  private cachedBytes = 0;
  private spentBytes = 0;

  constructor(
    readonly namespace: Namespace,
    readonly prefix: string,
    private readonly limitBytes = LIMIT_BYTES,
  ) {}

  /** Starts a read with its own limit. */
  restart(): void {
    this.spentBytes = 0;
    if (this.cachedBytes < LIMIT_BYTES) return;
    this.stored.clear();
    this.cachedBytes = 0;
  }

  /** Yields the checkpoints of a graph, newest first. In this order, writes come directly before their checkpoint. */
  async *scan(scope: string, from?: string): AsyncGenerator<Found, undefined> {
    const query = { prefix: `${this.prefix}c/${scope}/`, order: '-id', fields: [] } as const;
    let writes: StoredObject[] = [];
    // `"` follows the `!` that ends the id of a checkpoint.
    for (
      let lt = `${query.prefix}${from ? `${from}"` : '~'}`, limit = FIRST_PAGE_OBJECTS;
      ;
      limit = PAGE_OBJECTS
    ) {
      const page = await this.namespace.query({ ...query, id: { lt } }, { limit, pageSize: limit }).all();
      for (const object of await this.get(page)) {
        if (object?.type === WRITES) writes.push(object);
        if (object?.type !== CHECKPOINT) continue;
        checkFormat(object);
        yield { object, writes: writes.filter(({ id }) => id.startsWith(object.id)) };
        writes = [];
      }
      if (page.length < limit) return;
      lt = page.at(-1)!.id;
    }
  }

  /** Returns LangGraph's checkpoint without its values, and its metadata. */
  async open({ object }: Found): Promise<{ checkpoint: unknown; metadata: unknown }> {
    const start = listAt(object.body, 'values').reduce<number>((sum, one) => sum + tailOf(one), 0);
    const pair = deserialize(textAt(object.body, 'type') ?? '', (await this.content(object)).subarray(start));
    return { checkpoint: at(pair, 0), metadata: at(pair, 1) };
  }

  /** Like {@link open}, but both are missing if the checkpoint is unreadable. */
  openOrSkip(found: Found): Promise<{ checkpoint?: unknown; metadata?: unknown }> {
    return this.open(found).catch((error: unknown) => {
      if (error instanceof Unreadable) return {};
      throw error;
    });
  }

  /** Returns `undefined` if the checkpoint stores no value for this channel, and a placeholder for an unreadable one. */
  async value({ object }: Found, channel: string): Promise<unknown> {
    let start = 0;
    for (const layout of listAt(object.body, 'values')) {
      if (textAt(layout, 'channel') === channel) return this.join(object, layout, start).catch(placeholderOf);
      start += tailOf(layout);
    }
    return undefined;
  }

  private async join(checkpoint: StoredObject, layout: unknown, tailStart: number): Promise<unknown> {
    const folder = this.folderOf(checkpoint, layout);
    const parts = listAt(layout, 'parts');
    const pieces = [fromBase64(textAt(layout, 'head') ?? '')];
    for (const [index, part] of (
      await this.get(parts.map((one) => ({ id: folder + textAt(one, 0) })))
    ).entries()) {
      if (!part) throw new Unreadable('A part of the value is missing. It may have been pruned or deleted.');
      pieces.push((await this.content(part)).subarray(0, numberAt(parts[index], 1)));
    }
    pieces.push((await this.content(checkpoint)).subarray(tailStart, tailStart + tailOf(layout)));
    return deserialize(textAt(layout, 'type') ?? '', concatenated(pieces));
  }

  private folderOf(checkpoint: StoredObject, layout: unknown): string {
    const values = `${this.prefix}v/${scopeOf(checkpoint)}/`;
    const name = decoding(() => escaped(textAt(layout, 'channel') ?? ''));
    return `${values}${name}/`;
  }

  /** Of a task's writes with the same index, the first counts; for errors, interrupts and the like, the last. */
  async writes({ writes }: Found): Promise<Write[]> {
    const winners = new Map<string, Write & { rank: number }>();
    const order = ({ body }: StoredObject): string =>
      `${textAt(body, 'task_path')} ${textAt(body, 'task_id')}`;
    for (const object of writes.toSorted((a, b) => (order(a) < order(b) ? -1 : 1))) {
      const { body, created_seq, commit_seq, merge_order = 0 } = object;
      const last = numberAt(body, 'rank') ?? commit_seq + merge_order / MERGE_ORDERS;
      const first = Math.floor(last) === created_seq ? last : created_seq;
      const task = textAt(body, 'task_id') ?? '';
      const content = await this.content(object).catch(placeholderOf);
      let end = 0;
      for (const write of listAt(body, 'writes')) {
        const [index = 0, length = 0] = [numberAt(write, 1), numberAt(write, 3)];
        const start = end;
        end += length;
        const read = (): unknown =>
          typeof content === 'string'
            ? content
            : orPlaceholder(() =>
                deserialize(textAt(write, 2) ?? '', content.subarray(start, start + length)),
              );
        const rank = index < 0 ? last : -first;
        const key = `${index} ${task}`;
        if (rank >= (winners.get(key)?.rank ?? rank))
          winners.set(key, { task, channel: textAt(write, 0) ?? '', read, rank });
      }
    }
    return [...winners.values()];
  }

  /** Parts never change, so they need no `commit_seq`. */
  private async get(
    wanted: readonly { id: string; commit_seq?: number }[],
  ): Promise<(StoredObject | undefined)[]> {
    const missing = wanted.filter(
      ({ id, commit_seq = 0 }) => (this.stored.get(id)?.commit_seq ?? -1) < commit_seq,
    );
    const ids = [...new Set(missing.map(({ id }) => id))];
    for (const object of ids.length > 0 ? await this.namespace.getMany(ids) : []) {
      if (!object) continue;
      this.stored.set(object.id, object);
      this.cachedBytes += textAt(object.body, 'data')?.length ?? 0;
    }
    return wanted.map(({ id }) => this.stored.get(id));
  }

  /** Each use counts towards the limit, because a value can name the same part many times. */
  private async content(object: StoredObject): Promise<Uint8Array> {
    let content = this.contents.get(object);
    if (content) this.spend(content.length);
    else {
      const compressed = await this.compressed(object.body);
      content = decoding(() => this.inflate(compressed));
      this.contents.set(object, content);
      this.cachedBytes += content.length;
    }
    return content;
  }

  private async compressed(body: unknown): Promise<Uint8Array> {
    const stream = textAt(body, 'stream');
    if (stream === undefined) return fromBase64(textAt(body, 'data') ?? '');
    const pieces: Uint8Array[] = [];
    for await (const piece of this.namespace.stream<Uint8Array>(stream).read({ live: false })) {
      this.spend(piece.length);
      pieces.push(piece);
    }
    return concatenated(pieces);
  }

  private inflate(compressed: Uint8Array): Uint8Array {
    const pieces: Uint8Array[] = [];
    const inflater = new Unzlib((piece) => {
      this.spend(piece.length);
      pieces.push(piece);
    });
    for (let start = 0; start < compressed.length; start += SLICE_BYTES)
      inflater.push(
        compressed.subarray(start, start + SLICE_BYTES),
        start + SLICE_BYTES >= compressed.length,
      );
    return concatenated(pieces);
  }

  private spend(bytes: number): void {
    this.spentBytes += bytes;
    if (this.spentBytes > this.limitBytes)
      throw new Unreadable(`The content exceeds ${size(this.limitBytes)}, so the console doesn’t show it.`);
  }
}

export function checkFormat({ id, body }: StoredObject): void {
  const format = at(body, 'format');
  if (format !== 1 && format !== 2)
    throw new Unreadable(`${id} has an unknown format. Upgrade AgentState to read it.`);
}

/** The form of a name in an id. A long name becomes `+` and its digest. */
export function escaped(name: string): string {
  const text = encodeURIComponent(name).replace(
    /[!'()*]/g,
    (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`,
  );
  return text.length > SEGMENT_CHARACTERS ? `+${digestOf(text)}` : text;
}

/** Browsers offer SHA-256 only on HTTPS, so this uses that of the client. */
function digestOf(text: string): string {
  const hash = new Sha256();
  hash.update(new TextEncoder().encode(text));
  const bytes = hash.digest().replace(/../g, (hex) => String.fromCharCode(parseInt(hex, 16)));
  return btoa(bytes).slice(0, DIGEST_CHARACTERS).replaceAll('+', '-').replaceAll('/', '_');
}

/** Ids have the form `thread/{thread}/c/{graph}/{checkpoint}!`. */
export const prefixOf = ({ id }: StoredObject): string => `${id.split('/', 2).join('/')}/`;
export const scopeOf = ({ id }: StoredObject): string => id.split('/')[3] ?? '';
export const stepOf = ({ id }: StoredObject): string => id.split('/').slice(3).join('/').slice(0, -1);

export const channelsOf = ({ object }: Found): string[] =>
  listAt(object.body, 'values').flatMap((layout) => textAt(layout, 'channel') ?? []);

const tailOf = (layout: unknown): number => numberAt(layout, 'tail') ?? 0;

function fromBase64(text: string): Uint8Array {
  const characters = decoding(() => atob(text));
  const bytes = new Uint8Array(characters.length);
  for (let index = 0; index < bytes.length; index++) bytes[index] = characters.charCodeAt(index);
  return bytes;
}

function concatenated(pieces: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let end = 0;
  for (const piece of pieces) bytes.set(piece, (end += piece.length) - piece.length);
  return bytes;
}
