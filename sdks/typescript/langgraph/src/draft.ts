// Chooses the form of a new item. It is packed if a body cannot hold it: its value is then stored as text, in parts.
import { stringifyJson } from '@agentstate/client';
import { ID_BYTES, type ItemName, itemPrefix } from './ids.js';
import { fitsABody, jsonBytes } from './json.js';

export const PACKED_FORMAT = 2;

/** Each vector is stored with a copy of the item, for filters. All of them must fit into one request. */
const REQUEST_BYTES = 1024 * 1024;
const OPERATION_BYTES = 1_024;
const BYTES_PER_DIMENSION = 24;
const MAX_VECTORS = 100;
const OUTLINE_BYTES = 4_096;
const OMITTED_NAMES = 32;

export interface Fields extends ItemName {
  readonly value: Record<string, unknown>;
}

/** An item with its small fields, with which most filters can decide without reading the parts. */
export interface Outline extends Fields {
  /** The fields that `value` lacks; `null` if they are too many to list. */
  readonly omitted: readonly string[] | null;
}

export interface Draft {
  readonly fields: Fields;
  readonly isPacked: boolean;
  /** The part of the body that all objects of the item share. */
  readonly body: object;
  /** The number of vectors that fit. */
  readonly vectors: number;
}

export function draftOf(fields: Fields, texts: number, dimensions: number): Draft {
  const wanted = Math.min(texts, MAX_VECTORS, 10 ** (ID_BYTES - itemPrefix(fields).length));
  const overhead = OPERATION_BYTES + (wanted > 0 ? dimensions * BYTES_PER_DIMENSION : 0);
  const copies = (body: object): number => Math.floor(REQUEST_BYTES / (jsonBytes(body) + overhead));
  const plain = fitsABody(fields) ? copies(fields) : 0;
  if (plain < Math.max(wanted, 1)) {
    const body = { format: PACKED_FORMAT, outline: stringifyJson(outlineOf(fields)) };
    const packed = Math.max(1, copies(body));
    if (packed > plain) return { fields, body, isPacked: true, vectors: Math.min(wanted, packed) };
  }
  return { fields, body: fields, isPacked: false, vectors: Math.min(wanted, plain) };
}

function outlineOf({ namespace, key, value }: Fields): Outline {
  const small: [string, unknown][] = [];
  const omitted: string[] = [];
  let room = OUTLINE_BYTES;
  for (const entry of Object.entries(value)) {
    const bytes = jsonBytes(entry);
    if (bytes > room) omitted.push(entry[0]);
    else {
      small.push(entry);
      room -= bytes;
    }
  }
  const isShort = omitted.length <= OMITTED_NAMES && jsonBytes(omitted) <= OUTLINE_BYTES;
  return { namespace, key, value: Object.fromEntries(small), omitted: isShort ? omitted : null };
}
