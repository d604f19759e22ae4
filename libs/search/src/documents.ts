import { decodeUtf8 } from '#codec';
import { type QueryRequest, stringifyExactJson, type Tags } from '#contracts';
import { costOf, findValue, meets } from '#state-machine';
import { invalid } from './errors';
import type { Candidates } from './ranking';

export type SearchFilter = Pick<QueryRequest, 'tags' | 'type' | 'prefix' | 'where'>;

export interface StoredObject {
  readonly id: string;
  readonly type: string;
  readonly tags: Tags;
  readonly expires_at?: string;
  body: unknown;
}

/** A copy of an object without its vector. Filters and results use it, so they agree with the scores. */
export interface Document {
  readonly id: string;
  readonly type: string;
  readonly tags: Tags;
  readonly expiresAtMs: number | undefined;
  readonly json: Uint8Array;
  readonly bodyStart: number;
  readonly bytes: number;
}

/** Estimated memory without the content. That of a document includes its share of the columns. */
const DOCUMENT_BYTES = 500;
const TAG_BYTES = 80;
/** Bytes that the `where` of one search may compare, weighted as for queries: about a second of work. */
const FILTER_COST = 268_435_456;

/** Limits of the columns of an index. Longer and further values get no code. */
const COLUMNS = 8;
const VALUE_CHARACTERS = 128;
const SLOTS_PER_VALUE = 16;

const ENCODER = new TextEncoder();

export function documentOf(object: StoredObject): Document {
  const { id, type, tags, expires_at: expiresAt } = object;
  const json = ENCODER.encode(stringifyExactJson(object));
  let bytes = DOCUMENT_BYTES + json.length + id.length + type.length;
  for (const [key, value] of Object.entries(tags)) bytes += TAG_BYTES + key.length + value.length;
  const expiresAtMs = expiresAt ? Date.parse(expiresAt) : undefined;
  return { id, type, tags, expiresAtMs, json, bodyStart: findValue(json, 0, ['body'])!.start, bytes };
}

/** A part of a filter. Documents with the same value in its field have the same result. */
interface Condition {
  readonly field: string;
  readonly valueOf: (document: Document) => string | undefined;
  readonly holds: (document: Document) => boolean;
}

/** A code for each distinct value of a field, and the code of each slot: 0 until it is read, -1 if it has none. */
interface Column {
  readonly values: Map<string | undefined, number>;
  readonly codes: number[];
}

/**
 * Filters documents. A selective filter looks at most of them, and reading each takes longer than scoring it. Columns
 * therefore cache the fields of recent filters, and a condition runs once for each distinct value.
 */
export class Filters {
  private readonly columns = new Map<string, Column>();

  constructor(private readonly documents: readonly (Document | undefined)[]) {}

  /** Must be called before a slot is reused. */
  forget(): void {
    this.columns.clear();
  }

  /** The result is valid until the documents change. */
  candidates(filter: SearchFilter, nowMs: number): Candidates {
    const { documents } = this;
    const tests = conditionsOf(filter).map((condition, at) =>
      at < COLUMNS ? this.cached(condition) : (slot: number) => condition.holds(documents[slot]!),
    );
    return {
      has: (slot) => tests.every((test) => test(slot)) && (documents[slot]!.expiresAtMs ?? Infinity) > nowMs,
      idOf: (slot) => documents[slot]!.id,
    };
  }

  private cached({ field, valueOf, holds }: Condition): (slot: number) => boolean {
    const { documents } = this;
    const { values, codes } = this.column(field);
    const maxValues = Math.ceil(documents.length / SLOTS_PER_VALUE);
    const codeOf = (value: string | undefined): number => {
      const fits = values.size < maxValues && (value?.length ?? 0) <= VALUE_CHARACTERS;
      if (fits && !values.has(value)) values.set(value, values.size + 1);
      return values.get(value) ?? -1;
    };
    const results = new Int8Array(maxValues + 1);
    return (slot) => {
      const code = (codes[slot] ||= codeOf(valueOf(documents[slot]!)));
      return code < 0 ? holds(documents[slot]!) : (results[code] ||= holds(documents[slot]!) ? 1 : -1) > 0;
    };
  }

  private column(field: string): Column {
    const column: Column = this.columns.get(field) ?? { values: new Map(), codes: [] };
    while (column.codes.length < this.documents.length) column.codes.push(0);
    // The map is ordered by the last use.
    this.columns.delete(field);
    this.columns.set(field, column);
    if (this.columns.size > COLUMNS) this.columns.delete(this.columns.keys().next().value!);
    return column;
  }
}

function conditionsOf({ type, prefix, tags = {}, where = [] }: SearchFilter): readonly Condition[] {
  const conditions: Condition[] = [];
  const equals = (field: string, wanted: string | undefined, valueOf: Condition['valueOf']): void => {
    if (wanted !== undefined)
      conditions.push({ field, valueOf, holds: (document) => valueOf(document) === wanted });
  };
  equals('type', type, (document) => document.type);
  equals(`prefix ${prefix?.length}`, prefix, ({ id }) => id.slice(0, prefix?.length));
  for (const [key, value] of Object.entries(tags))
    equals(`tag ${key}`, value, (document) => document.tags[key]);
  let budget = FILTER_COST;
  const spend = (cost: number): void => {
    budget -= cost;
    if (budget < 0)
      throw invalid('filter', 'where compares too much data; also filter by type, tags or prefix');
  };
  for (const condition of where) {
    const cost = costOf([condition]);
    conditions.push({
      field: condition.text,
      valueOf: ({ json, bodyStart }) => {
        spend(json.length);
        const span = findValue(json, bodyStart, condition.path);
        return span && decodeUtf8(json, span.start, span.end);
      },
      holds: ({ json, bodyStart }) => {
        spend(cost * json.length);
        return meets(json, bodyStart, [condition]);
      },
    });
  }
  return conditions;
}
