import { ByteReader, ByteWriter, decodeBase64url, encodeBase64url } from '#codec';
import { LIMITS, type ReadRequest } from '#contracts';

const CURSOR_VERSION = 1;
/** Length of version, request hash and checksum. */
const FRAME_BYTES = 9;

type PagedRequest = Extract<
  ReadRequest,
  { kind: 'list' | 'query' | 'history' | 'segments' | 'leases' | 'streamList' }
>;

/**
 * Encodes the end of a page for the client: the position of the last row read, bound to its query. The position
 * doesn't refer to a row, so the cursor stays valid while objects are written and deleted.
 */
export function encodeCursor(request: PagedRequest, position: Uint8Array): string {
  const writer = new ByteWriter(FRAME_BYTES + position.length);
  writer.u8(CURSOR_VERSION);
  writer.u32(requestHash(request));
  writer.raw(position);
  writer.u32(fnv1a(writer.view()));
  return encodeBase64url(writer.finish());
}

/** Returns the position, or `undefined` if the cursor is corrupt or belongs to another query. */
export function decodeCursor(request: PagedRequest, cursor: string): Uint8Array | undefined {
  const bytes = decodeBase64url(cursor);
  // No position is longer than an id.
  if (!bytes || bytes.length < FRAME_BYTES || bytes.length > FRAME_BYTES + LIMITS.idBytes) return undefined;
  const end = bytes.length - 4;
  if (new ByteReader(bytes, end).u32() !== fnv1a(bytes.subarray(0, end))) return undefined;
  const reader = new ByteReader(bytes, 0, end);
  if (reader.u8() !== CURSOR_VERSION || reader.u32() !== requestHash(request)) return undefined;
  return reader.raw(reader.remaining);
}

/** Hashes everything in a request except its limit and cursor, because the pages of one query may differ in size. */
function requestHash(request: PagedRequest): number {
  const writer = new ByteWriter(256);
  writer.string(request.kind);
  writer.string(request.ns);
  writeOptional(writer, request.kind === 'history' ? request.id : request.prefix);
  if ('at' in request && request.at) writer.string(JSON.stringify(request.at));
  if (request.kind === 'segments') writer.string(request.delimiter);
  if (request.kind === 'query') {
    writer.string(JSON.stringify(request.where ?? []));
    writeOptional(writer, request.type);
    writer.string(request.order);
    if (request.ids) writer.string(JSON.stringify(request.ids));
    const tags = Object.entries(request.tags ?? {}).sort(([left], [right]) => (left < right ? -1 : 1));
    writer.varint(tags.length);
    for (const [key, value] of tags) {
      writer.string(key);
      writer.string(value);
    }
    writer.varint(request.fields?.length ?? 0);
    for (const field of request.fields ?? []) writer.string(field);
  }
  return fnv1a(writer.view());
}

function writeOptional(writer: ByteWriter, text: string | undefined): void {
  writer.u8(text === undefined ? 0 : 1);
  if (text !== undefined) writer.string(text);
}

/** FNV-1a, 32 bits. Detects mistakes, not forgery: a client gains nothing by forging a position. */
function fnv1a(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < bytes.length; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash >>> 0;
}
