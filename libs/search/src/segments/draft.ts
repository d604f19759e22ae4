import type { StoredObject } from '../bodies';
import { Dictionary, DictionaryDraft } from './dictionary';
import { fieldKeys, labelKeys } from './filters';
import { type Columns, Segment } from './segment';

/** The words or the vectors of a draft. */
export interface Content {
  /** Estimated memory. */
  readonly bytes: number;
  /** Adds the next row, unless the body lacks such content. May change the body. */
  add(body: unknown): boolean;
  /** Adds the live rows of a segment. `rows` has their new numbers, and -1 for the others. */
  copy(segment: Segment, rows: Int32Array): void;
  finish(columns: Columns): void;
}

const ROW_BYTES = 32;

/** Collects the rows of a new segment, from objects or from other segments. */
export class Draft {
  private readonly live: number[] = [];
  private readonly expiries: number[] = [];
  private readonly dictionaries = {
    ids: new DictionaryDraft(),
    labels: new DictionaryDraft(),
    fields: new DictionaryDraft(),
  };

  constructor(private readonly content: Content) {}

  get rows(): number {
    return this.live.length;
  }

  /** Estimated memory. */
  get bytes(): number {
    const { ids, labels, fields } = this.dictionaries;
    return ROW_BYTES * this.rows + ids.bytes + labels.bytes + fields.bytes + this.content.bytes;
  }

  /** Takes ownership of the object. An earlier version must have been removed. */
  add({ id, type, tags, body, expires_at: expiresAt }: StoredObject): void {
    const { ids, labels, fields } = this.dictionaries;
    const row = this.rows;
    const keys = fieldKeys(body);
    if (!this.content.add(body)) return;
    this.live.push(1);
    this.expiries.push(expiresAt ? Date.parse(expiresAt) : Infinity);
    ids.add(id, row);
    for (const key of labelKeys(type, tags)) labels.add(key, row);
    for (const key of keys) fields.add(key, row);
  }

  remove(id: string): void {
    const row = this.dictionaries.ids.get(id)?.at(-1);
    if (row !== undefined) this.live[row] = 0;
  }

  /** Adds the live rows of a segment. Nothing of its other rows remains. */
  copy(segment: Segment): void {
    const expiries = segment.has('expiries') ? segment.column('expiries', Float64Array) : [];
    const rows = Int32Array.from(segment.live, (isLive, row) => {
      if (isLive === 0) return -1;
      this.expiries.push(expiries[row] ?? Infinity);
      return this.live.push(1) - 1;
    });
    for (const [name, dictionary] of Object.entries(this.dictionaries))
      dictionary.copy(new Dictionary(segment, name), rows);
    this.content.copy(segment, rows);
  }

  finish(): Segment {
    const { ids, labels, fields } = this.dictionaries;
    const columns: Columns = new Map();
    const idNumbers = new Uint32Array(this.rows);
    ids.finish('ids', columns).forEach((id, at) => ids.get(id)!.forEach((row) => (idNumbers[row] = at)));
    columns.set('id numbers', idNumbers);
    labels.finish('labels', columns);
    fields.finish('fields', columns);
    if (this.expiries.some(Number.isFinite)) columns.set('expiries', Float64Array.from(this.expiries));
    this.content.finish(columns);
    return new Segment(Uint8Array.from(this.live), this.bytes, columns);
  }
}
