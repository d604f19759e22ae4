import type { BatchSend } from './batch-sends.js';
import { ConfigurationError } from './errors.js';
import type { BatchOperation, Filter, StoredObject } from './objects.js';

/** The searchable fields of a namespace. */
export interface SearchSettings {
  /** JSON paths, such as `$.text`; each covers all strings at or below it. Default: the whole body. */
  readonly text?: readonly string[];
  /** The field that holds each object's embedding. */
  readonly vector?: {
    /** A JSON path, such as `$.embedding`. */
    readonly path: string;
    /** The length of every vector, at most 4,096. */
    readonly dimensions: number;
    /** Default: `cosine`. */
    readonly metric?: 'cosine' | 'dot' | 'euclidean';
  };
}

/** A search by text, by vector, or by both. */
export interface SearchQuery<Body = unknown> {
  /** Words to find. The last one may be incomplete. */
  readonly text?: string;
  /** The embedding of the query: numbers, or base64 of 32-bit floats. With `embed`, it is computed from `text`. */
  readonly vector?: ArrayLike<number> | string;
  /** Whether the nearest vectors are found for certain. Default: if they fit into the node's memory. */
  readonly exact?: boolean;
  /** The vector field of the objects, for a namespace whose settings have none. Needs no admin token. */
  readonly vector_field?: {
    /** The JSON path of the vector in a body, such as `$.embedding`. */
    readonly path: string;
    /** The measure of similarity between vectors. Default: `cosine`. */
    readonly metric?: 'cosine' | 'dot' | 'euclidean';
  };
  /** Conditions that every result matches. */
  readonly filter?: Omit<Filter<Body>, 'id'>;
  /** The number of results, at most 1,000. Default: 10. */
  readonly limit?: number;
  /** Top-level keys of the body to return. Default: all, without the vector. */
  readonly fields?: readonly string[];
  /** Adds `highlights` to each result. */
  readonly highlight?: boolean;
  /** Adds `explanation` to each result. */
  readonly explain?: boolean;
}

/** One part of a result's score. */
export interface ScorePart {
  /** The BM25 score of the text, the similarity of the vector, or the lead of similar results. */
  readonly score: number;
  /** Its share of the result's score. */
  readonly contribution: number;
}

/** A result of a search. */
export interface SearchHit<Body = unknown> {
  /** Higher is better. */
  readonly score: number;
  /** The object, without its vector unless `fields` names it. */
  readonly object: StoredObject<Body>;
  /** Fragments of the text as HTML, in which `<mark>` encloses the matching words. */
  readonly highlights?: readonly string[];
  /** The parts of the score. */
  readonly explanation?: Readonly<Partial<Record<'text' | 'vector' | 'neighbors', ScorePart>>>;
}

/** Returns one embedding for each text, in the same order. */
export type Embed = (
  texts: string[],
) => PromiseLike<readonly ArrayLike<number>[]> | readonly ArrayLike<number>[];

/** Options of `client.namespace()`. */
export interface NamespaceOptions {
  /**
   * Adds a vector to each put, merge patch and search that has a text but no vector. Concurrent calls and the operations
   * of a batch share a call of this function.
   */
  readonly embed?: Embed;
  /** The key of the body whose text is embedded. Default: `text`. */
  readonly textField?: string;
  /** The key of the body that receives the vector. Default: `embedding`. */
  readonly vectorField?: string;
}

/** Providers limit the texts of one request. */
const TEXTS_PER_CALL = 64;

/** Adds vectors to the requests of a namespace. */
export class Embedder {
  private next: { readonly texts: string[]; readonly vectors: Promise<number[][]> } | undefined;

  constructor(
    private readonly embed: Embed,
    private readonly options: NamespaceOptions,
  ) {}

  async vectorOf(text: string): Promise<number[] | undefined> {
    if (text === '') return undefined;
    if (this.next === undefined || this.next.texts.length === TEXTS_PER_CALL) {
      const texts: string[] = [];
      this.next = { texts, vectors: this.embedSoon(texts) };
    }
    const at = this.next.texts.push(text) - 1;
    return (await this.next.vectors)[at];
  }

  /** Adds the vector to the body of a put or a merge patch. An empty or removed text removes the vector. */
  async complete<Write extends object>(write: Write): Promise<Write> {
    const { textField = 'text', vectorField = 'embedding' } = this.options;
    const { body } = write as { readonly body?: Readonly<Record<string, unknown>> | null };
    const text = body?.[textField];
    if ((typeof text !== 'string' && text !== null) || body?.[vectorField] !== undefined) return write;
    return { ...write, body: { ...body, [vectorField]: (await this.vectorOf(text ?? '')) ?? null } };
  }

  completeAll(
    operations: readonly (BatchOperation | BatchSend)[],
  ): Promise<readonly (BatchOperation | BatchSend)[]> {
    return Promise.all(
      operations.map(async (one) =>
        one.op === 'patch' ? { ...one, patch: await this.complete(one.patch) } : this.complete(one),
      ),
    );
  }

  /** Waits for the other texts of this turn of the event loop. */
  private async embedSoon(texts: string[]): Promise<number[][]> {
    await new Promise((resolve) => setTimeout(resolve));
    if (this.next?.texts === texts) this.next = undefined;
    const vectors = await this.embed([...texts]);
    if (vectors.length === texts.length) return vectors.map((vector) => Array.from(vector));
    throw new ConfigurationError(
      `embed returned ${vectors.length} vectors for ${texts.length} texts; return one vector for each text`,
    );
  }
}
