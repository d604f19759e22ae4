// A list of texts of any size, with atomic changes at its end. See sdks/session-log/FORMAT.md.
import { createHash, randomUUID } from 'node:crypto';
import {
  AgentStateError,
  type BatchOperation,
  IntegrityError,
  type Namespace,
  NotFoundError,
  PreconditionFailedError,
  type StoredObject,
} from '@agentstate/client';

const FORMAT = 1;
/** Fits into a request of 1 MiB together with a head, even at four bytes per character. */
const PART_CHARACTERS = 131_072;
const PARTS_PER_READ = 8;
const MAX_BACKOFF_MS = 500;

/** Reads must include the writes of other workers, even if the client prefers the nearest replica. */
export const LATEST = { consistency: 'linearizable' } as const;

interface Head {
  readonly format: number;
  readonly generation: string;
  readonly length: number;
}
interface Inline {
  readonly text: string;
}
interface Upload {
  readonly upload: string;
  readonly parts: number;
}
type Chunk = Inline | Upload;

/** One atomic change of a log. */
export interface Change {
  /** The number of chunks to keep. Default: all. */
  readonly keep?: number;
  /** The chunk to append after them. */
  readonly text?: string;
  /** Further fields of the head. */
  readonly fields?: object;
  /** The tags of the head. */
  readonly tags?: Readonly<Record<string, string>>;
  /** Further operations of the same commit. */
  readonly operations?: readonly BatchOperation[];
}

/** An object of the snapshot was replaced or deleted. */
class StaleSnapshot extends Error {}

/** A snapshot of one log, which can commit one change. */
export class SessionLog {
  private head: StoredObject<Head> | undefined;
  private newGeneration = randomUUID();
  /** A large text that is stored but not committed. Retries reuse it, or small writes would always be faster. */
  private staged: { readonly text: string; readonly chunk: Upload; readonly prefix: string } | undefined;

  private constructor(
    private readonly objects: Namespace,
    private readonly prefix: string,
  ) {}

  /** Runs `work` on the current snapshot of a log, and again after each conflict with another writer. */
  static async transact<Result>(
    objects: Namespace,
    prefix: string,
    work: (log: SessionLog) => Promise<Result>,
  ): Promise<Result> {
    const log = new SessionLog(objects, prefix);
    log.head = await log.readHead();
    for (let conflicts = 1; ; conflicts++) {
      try {
        const result = await work(log);
        await log.discard(log.staged?.prefix);
        return result;
      } catch (error) {
        if (!(error instanceof StaleSnapshot)) throw error;
        const backoffMs = Math.random() * Math.min(5 * 2 ** conflicts, MAX_BACKOFF_MS);
        await new Promise((resolve) => setTimeout(resolve, backoffMs));
        const version = log.head?.commit_seq;
        log.head = await log.readHead();
        log.newGeneration = randomUUID();
        if (version !== undefined && version === log.head?.commit_seq)
          throw new IntegrityError(
            `objects with the prefix ${prefix} in ${objects.name} were changed without the adapter; delete the session`,
          );
      }
    }
  }

  /**
   * Deletes a log. A deletion by prefix skips objects that change while it runs, so it is only safe for generations
   * without a head.
   */
  static async delete(objects: Namespace, prefix: string): Promise<void> {
    await objects.delete(`${prefix}head`).catch((error: unknown) => {
      if (!(error instanceof NotFoundError)) throw error;
    });
    const generations = await objects.prefixes({ prefix: `${prefix}log/`, ...LATEST }).all();
    const head = await new SessionLog(objects, prefix).readHead();
    for (const generation of generations)
      if (generation !== head?.body.generation) await deletePrefix(objects, `${prefix}log/${generation}/`);
  }

  /** The number of chunks. */
  get length(): number {
    return this.head?.body.length ?? 0;
  }

  /** A random id, which changes when the log is deleted and created again. */
  get generation(): string {
    return this.head?.body.generation ?? this.newGeneration;
  }

  /** Returns the id of an object that is deleted with the log. */
  idOf(path: string): string {
    return `${this.prefix}log/${this.generation}/${path}`;
  }

  /** Returns the texts of the chunks from this index to the end. */
  async read(from: number): Promise<string[]> {
    const texts: string[] = [];
    for (const { body } of await this.get<Chunk>('chunk', from, this.length))
      texts.push('text' in body ? body.text : await this.download(body));
    return texts;
  }

  /** Applies a change if the snapshot is still current. */
  async commit({ keep = this.length, text, fields, tags, operations = [] }: Change): Promise<void> {
    const removed = await this.get<Chunk>('chunk', keep, this.length);
    const body = {
      format: FORMAT,
      generation: this.generation,
      length: text === undefined ? keep : keep + 1,
      ...fields,
    };
    const condition = this.head ? { if_match: this.head.commit_seq } : { if_none_match: '*' as const };
    const batch: BatchOperation[] = [
      { op: 'put', id: `${this.prefix}head`, body, tags, ...condition },
      ...operations,
    ];
    if (text !== undefined) {
      const chunk = text.length > PART_CHARACTERS ? await this.stage(text) : { text };
      batch.push({ op: 'put', id: this.idOf(`chunk/${keep}`), body: chunk });
    }
    await this.objects.batch(batch).catch((error: unknown) => {
      throw error instanceof PreconditionFailedError ? new StaleSnapshot() : error;
    });
    if (this.staged?.text === text) this.staged = undefined;
    for (const chunk of removed) if ('upload' in chunk.body) await this.discard(this.partsOf(chunk.body));
    for (const { id, commit_seq: ifMatch } of removed.slice(body.length - keep))
      await this.objects.delete(id, { ifMatch }).catch(ignoreFailedCleanup);
  }

  private async readHead(): Promise<StoredObject<Head> | undefined> {
    const [head] = await this.objects.getMany([`${this.prefix}head`], LATEST);
    if (head && (head.body as Head | null)?.format !== FORMAT)
      throw new IntegrityError(
        `${head.id} in ${head.ns} has an unknown format; upgrade the adapter or use another namespace`,
      );
    return (head ?? undefined) as StoredObject<Head> | undefined;
  }

  private async get<Body>(folder: string, from: number, to: number): Promise<readonly StoredObject<Body>[]> {
    if (this.head === undefined || from >= to) return [];
    const version = this.head.commit_seq;
    const ids = Array.from({ length: to - from }, (_, index) => this.idOf(`${folder}/${from + index}`));
    const found = await this.objects.getMany(ids, LATEST);
    if (found.includes(null)) throw new StaleSnapshot();
    if (found.some((object) => object && object.commit_seq > version)) {
      // In a copy of a namespace, chunks can be newer than their head.
      if ((await this.readHead())?.commit_seq !== version) throw new StaleSnapshot();
    }
    return found as readonly StoredObject<Body>[];
  }

  private async download({ upload, parts }: Upload): Promise<string> {
    let text = '';
    for (let from = 0; from < parts; from += PARTS_PER_READ) {
      const to = Math.min(from + PARTS_PER_READ, parts);
      for (const { body } of await this.get<Inline>(`part/${upload}`, from, to)) text += body.text;
    }
    return text;
  }

  private async stage(text: string): Promise<Upload> {
    if (this.head === undefined) {
      // A deletion would take the parts of a generation without a head for leftovers.
      await this.commit({});
      throw new StaleSnapshot();
    }
    const { staged } = this;
    if (staged?.text === text && staged.prefix === this.partsOf(staged.chunk)) return staged.chunk;
    await this.discard(staged?.prefix);
    const chunk = { upload: randomUUID(), parts: 0 };
    for (let start = 0; start < text.length; chunk.parts++) {
      let end = start + PART_CHARACTERS;
      // The server rejects half of a surrogate pair.
      if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end--;
      await this.objects.put({
        id: `${this.partsOf(chunk)}${chunk.parts}`,
        body: { text: text.slice(start, end) },
      });
      start = end;
    }
    this.staged = { text, chunk, prefix: this.partsOf(chunk) };
    return chunk;
  }

  private async discard(prefix: string | undefined): Promise<void> {
    if (prefix !== undefined) await deletePrefix(this.objects, prefix).catch(ignoreFailedCleanup);
  }

  private partsOf({ upload }: Upload): string {
    return this.idOf(`part/${upload}/`);
  }
}

/** A committed change must not be reported as failed. Reads ignore the remaining objects. */
function ignoreFailedCleanup(error: unknown): void {
  if (!(error instanceof AgentStateError)) throw error;
}

async function deletePrefix(objects: Namespace, prefix: string): Promise<void> {
  while ((await objects.deleteMatching({ prefix })).more);
}

/** Turns any name into a distinct segment of an id. Short, plain names stay readable. */
export function segment(name: string): string {
  // A query would drop a condition that is undefined, and find the sessions of everyone.
  if (name === undefined || name === null)
    throw new TypeError(`a session id or project key is ${String(name)}; pass a string`);
  return /^[\w.:@-]{1,120}$/.test(name) ? name : `~${digest(name)}`;
}

/**
 * A replacer for `JSON.stringify`, which would turn NaN and Infinity into null. A `bigint` is refused too, because the
 * frameworks could not send it to a model.
 */
export function refuseOddNumber(key: string, value: unknown): unknown {
  if (typeof value !== 'bigint' && (typeof value !== 'number' || Number.isFinite(value))) return value;
  const number = typeof value === 'bigint' ? `the bigint ${value}` : value;
  throw new TypeError(`a session cannot store ${number} (in ${JSON.stringify(key)}); use a string`);
}

/** Hashes UTF-16, because UTF-8 would give all lone surrogates the same bytes. */
export function digest(text: string): string {
  return createHash('sha256').update(text, 'utf16le').digest('hex');
}

/** Runs calls with the same key one after another, in the order in which they were made. */
export class CallOrder {
  private readonly last = new Map<string, Promise<unknown>>();

  async run<Result>(key: string, call: () => Promise<Result>): Promise<Result> {
    const result = (this.last.get(key) ?? Promise.resolve()).then(call, call);
    this.last.set(key, result);
    try {
      return await result;
    } finally {
      if (this.last.get(key) === result) this.last.delete(key);
    }
  }
}
