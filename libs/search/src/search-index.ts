import {
  isVector,
  JsonNumber,
  LIMITS,
  parseExactJson,
  type SearchSettings,
  stringifyExactJson,
  type VectorSettings,
  withDoubles,
} from '#contracts';
import { parseSingularPath, type SingularPath } from '#state-machine';
import { type Document, documentOf, Filters, type SearchFilter, type StoredObject } from './documents';
import { resultsTooLarge } from './errors';
import { type Explained, fuse, FUSION_DEPTH } from './fusion';
import { highlight } from './highlight';
import { type Candidates, type Ranked, Ranking } from './ranking';
import { TextIndex } from './text-index';
import { parseQuery } from './text-query';
import { VectorIndex } from './vector-index';

export interface SearchQuery {
  readonly text?: string | undefined;
  /** Must fit the vector settings of the namespace. */
  readonly vector?: readonly number[] | undefined;
  /** The vector field, for a namespace whose settings have none. */
  readonly vectorField?: VectorSettings | undefined;
  readonly filter?: SearchFilter;
  readonly limit: number;
  /** Top-level keys of the body to return. */
  readonly fields?: readonly string[] | undefined;
  readonly highlight?: boolean;
  readonly explain?: boolean;
}

export interface Hit {
  readonly id: string;
  readonly score: number;
  /** The object without its vector; absent if `fields` names the vector, which only the state has unchanged. */
  readonly json: Uint8Array | undefined;
  readonly highlights: readonly string[] | undefined;
  readonly explanation: Explained['explanation'] | undefined;
}

/** A message of a namespace's feed: a put has a key and a value, a deletion only a key. */
export interface FeedMessage {
  readonly key?: string;
  readonly value?: StoredObject;
  readonly headers: { readonly control?: string };
}

/** Estimated memory of an empty index, which also limits the number of indexes. */
const INDEX_BYTES = 65_536;

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** The searchable objects of one namespace. Each version has a slot: its number in the text and vector indexes. */
export class SearchIndex {
  isComplete = false;
  private readonly documents: (Document | undefined)[] = [];
  private readonly filters = new Filters(this.documents);
  private readonly slots = new Map<string, number>();
  /** A removed slot becomes free when the text indexes are purged of it. */
  private removedSlots: number[] = [];
  private freeSlots: number[] = [];
  private documentBytes = 0;
  private removedBytes = 0;
  /** Each path has statistics of its own, so that a long text doesn't dilute a match in the title. */
  private readonly texts: readonly { readonly path: SingularPath; readonly index: TextIndex }[];
  private readonly vectors: VectorIndex | undefined;
  private readonly vectorPath: SingularPath;

  constructor(private readonly settings: SearchSettings) {
    const { text = ['$'], vector } = settings;
    this.texts = text.map((path) => ({ path: stepsOf(path), index: new TextIndex() }));
    this.vectors = vector && new VectorIndex(vector);
    this.vectorPath = vector ? stepsOf(vector.path) : [];
  }

  get objects(): number {
    return this.slots.size;
  }

  get bytes(): number {
    const textBytes = this.texts.reduce((sum, { index }) => sum + index.bytes, 0);
    return INDEX_BYTES + this.documentBytes + textBytes + (this.vectors?.bytes ?? 0);
  }

  /** Takes ownership of the message. */
  apply({ key, value }: FeedMessage): void {
    if (key !== undefined) this.remove(key);
    if (value !== undefined) this.add(value);
  }

  private add(object: StoredObject): void {
    const slot = this.freeSlots.pop() ?? this.documents.length;
    const vector = withDoubles(takeValue(object.body, this.vectorPath));
    if (isVector(vector) && vector.length === this.settings.vector?.dimensions)
      this.vectors?.add(slot, vector);
    for (const { path, index } of this.texts) index.add(slot, stringsOf(valueAt(object.body, path)));
    const document = documentOf(object);
    this.documents[slot] = document;
    this.slots.set(object.id, slot);
    this.documentBytes += document.bytes;
  }

  private remove(id: string): void {
    const slot = this.slots.get(id);
    if (slot === undefined) return;
    const { bytes } = this.documents[slot]!;
    this.slots.delete(id);
    this.documents[slot] = undefined;
    this.vectors?.remove(slot);
    for (const { index } of this.texts) index.remove(slot);
    this.removedSlots.push(slot);
    this.documentBytes -= bytes;
    this.removedBytes += bytes;
    // A purge reads all postings. This threshold keeps its cost per removal constant.
    if (this.removedBytes >= this.documentBytes / 4) this.purge();
  }

  /** Drops the words and values that only removed objects had. */
  purge(): void {
    for (const { index } of this.texts) index.purge();
    this.filters.forget();
    this.freeSlots = this.freeSlots.concat(this.removedSlots);
    this.removedSlots = [];
    this.removedBytes = 0;
  }

  /** Returns the best objects first. Throws a `StateError` if the filter or the results exceed their limits. */
  search(query: SearchQuery, nowMs: number): readonly Hit[] {
    const { text = '', filter = {}, fields } = query;
    const words = query.highlight === true ? parseQuery(text) : undefined;
    const needsVector = fields?.some((field) => field === this.vectorPath[0]) === true;
    let bytes = 0;
    return this.rank(query, this.filters.candidates(filter, nowMs)).map(({ slot, score, explanation }) => {
      const { id, json } = this.documents[slot]!;
      if (bytes > LIMITS.searchResultBytes) throw resultsTooLarge();
      const returned = fields && !needsVector ? project(json, fields) : json;
      bytes += returned.length;
      return {
        id,
        score,
        json: needsVector ? undefined : returned,
        highlights: words && highlight(this.textsOf(json), words),
        explanation: query.explain === true ? explanation : undefined,
      };
    });
  }

  private rank({ text, vector, limit }: SearchQuery, candidates: Candidates): readonly Explained[] {
    const { vectors } = this;
    const depth = text !== undefined && vector !== undefined ? Math.max(limit, FUSION_DEPTH) : limit;
    const byText = text === undefined ? [] : this.rankByText(text, new Ranking(depth, candidates));
    if (vector === undefined || vectors === undefined) return explained(byText, 'text');
    const byVector = vectors.rank(vector, new Ranking(depth, candidates));
    if (text === undefined) return explained(byVector, 'vector');
    return fuse({ byText, byVector, depth, vectors, candidates }).slice(0, limit);
  }

  private rankByText(text: string, ranking: Ranking): readonly Ranked[] {
    const query = parseQuery(text);
    const scores = new Float32Array(this.documents.length);
    for (const { index } of this.texts) index.score(query, scores);
    for (let slot = 0; slot < scores.length; slot++) {
      const score = scores[slot]!;
      if (score >= ranking.floor && score > 0 && ranking.admits(slot, score)) ranking.add(slot, score);
    }
    return ranking.best();
  }

  private textsOf(json: Uint8Array): readonly string[] {
    const { body } = JSON.parse(DECODER.decode(json)) as StoredObject;
    return this.texts.flatMap(({ path }) => stringsOf(valueAt(body, path)));
  }
}

function explained(ranked: readonly Ranked[], kind: 'text' | 'vector'): readonly Explained[] {
  return ranked.map(({ slot, score }) => ({
    slot,
    score,
    explanation: { [kind]: { score, contribution: score } },
  }));
}

function project(json: Uint8Array, fields: readonly string[]): Uint8Array {
  const object = parseExactJson(DECODER.decode(json)) as StoredObject;
  if (!isRecord(object.body)) return json;
  object.body = Object.fromEntries(Object.entries(object.body).filter(([key]) => fields.includes(key)));
  return ENCODER.encode(stringifyExactJson(object));
}

function stepsOf(text: string): SingularPath {
  const parsed = parseSingularPath(text);
  if (parsed.kind === 'malformed') throw new Error(`malformed path ${text} in validated settings`);
  return parsed.path;
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber)
  );
}

function valueAt(body: unknown, path: SingularPath): unknown {
  return path.reduce<unknown>((value, step) => {
    if (typeof step === 'number') return Array.isArray(value) ? value.at(step) : undefined;
    return isRecord(value) && Object.hasOwn(value, step) ? value[step] : undefined;
  }, body);
}

/** Returns the member at a path, and hides it from `JSON.stringify`. */
function takeValue(body: unknown, path: SingularPath): unknown {
  const name = path.at(-1);
  const parent = valueAt(body, path.slice(0, -1));
  if (name === undefined || !isRecord(parent) || !Object.hasOwn(parent, name)) return undefined;
  const value = parent[name];
  parent[name] = undefined;
  return value;
}

function stringsOf(value: unknown, strings: string[] = []): string[] {
  if (typeof value === 'string') strings.push(value);
  else if (typeof value === 'object' && value !== null)
    for (const one of Object.values(value)) stringsOf(one, strings);
  return strings;
}
