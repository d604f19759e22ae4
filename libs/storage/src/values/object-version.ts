// Reads the facts about a change row that decide how its value is split. A wrong result only costs space.
import { ByteReader, CodecError, encodeUtf8 } from '#codec';
import { RUN_IDS } from '#contracts';
import { changeKey, ChangeRow, Table } from '#state-machine';
import { LARGE_VALUE_BYTES } from './reference';
import type { Span } from './used-spans';

const CHANGE_KEY_BYTES = changeKey(0, 0, 0).length;
const RUN_PREFIX = encodeUtf8(RUN_IDS.run);

const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const OPEN_OBJECT = 0x7b;
const CLOSE_ARRAY = 0x5d;
const CLOSE_OBJECT = 0x7d;
/** A native search is much faster than a loop, but calling it takes as long as looping over this many bytes. */
const LOOPED_BYTES = 48;

export interface ObjectVersion {
  /** The key of the version that this one has replaced. */
  readonly previousKey: Uint8Array | undefined;
  readonly isRun: boolean;
  /** The place of the body's JSON in the row. */
  readonly body: Span;
}

/** Returns `undefined` unless the row is that of a put. */
export function versionIn(key: Uint8Array, row: Uint8Array): ObjectVersion | undefined {
  if (key[0] !== Table.changes || key.length !== CHANGE_KEY_BYTES) return undefined;
  const change = changeIn(row);
  if (!change?.isPut) return undefined;
  const { endedSeq, endedOperation, id, body } = change;
  const jsonStart = row.length - change.jsonBytes;
  const ns = new ByteReader(key, 1).u32();
  return {
    previousKey: endedSeq === 0 ? undefined : changeKey(ns, endedSeq, endedOperation),
    isRun: RUN_PREFIX.every((byte, at) => id[at] === byte),
    body: [jsonStart + body.start, jsonStart + body.end],
  };
}

/** A store accepts any bytes, and one such row must not stop a write or the move of a batch. */
export function changeIn(row: Uint8Array): ChangeRow | undefined {
  try {
    return new ChangeRow(row);
  } catch (error) {
    if (error instanceof CodecError) return undefined;
    throw error;
  }
}

/** Returns the places of the large values among the body's top-level members, in their order. */
export function largeMembers(row: Uint8Array, [bodyStart, bodyEnd]: Span): readonly Span[] {
  if (row[bodyStart] !== OPEN_OBJECT) return [];
  const json = Buffer.from(row.buffer, row.byteOffset, Math.min(row.length, bodyEnd));
  const members: Span[] = [];
  let depth = 0;
  let valueStart = Infinity;
  for (let at = bodyStart + 1; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = closingQuote(json, at);
    else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) depth++;
    else if (depth > 0) depth -= byte === CLOSE_OBJECT || byte === CLOSE_ARRAY ? 1 : 0;
    else if (byte === COLON) valueStart = at + 1;
    else if (byte === COMMA || byte === CLOSE_OBJECT) {
      if (at - valueStart >= LARGE_VALUE_BYTES) members.push([valueStart, at]);
      valueStart = Infinity;
    }
  }
  return members;
}

function closingQuote(json: Buffer, openingQuote: number): number {
  for (let at = openingQuote + 1; ;) {
    for (const end = at + LOOPED_BYTES; at < end;) {
      const byte = json[at];
      if (byte === QUOTE) return at;
      at += byte === BACKSLASH ? 2 : 1;
    }
    let next = json.indexOf(QUOTE, at);
    if (next < 0) return json.length;
    // The loop determines whether these backslashes escape the quote.
    while (next > at && json[next - 1] === BACKSLASH) next--;
    at = next;
  }
}
