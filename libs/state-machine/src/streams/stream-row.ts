import { ByteReader, ByteWriter, encodeUtf8 } from '#codec';
import type { ForkOrigin } from '#contracts';
import { Table } from '../store/format';
import { joinKey, namespacePrefix } from '../store/keys';
import type { StateReader } from '../store/state-reader';

/** A stream: its configuration, its end, and the other streams that its data begins with. */
export interface StreamRow {
  /**
   * Commit position and operation that created the stream. Its data has this key, so a later stream with the same id
   * never sees it.
   */
  readonly key: Uint8Array;
  readonly contentType: string;
  readonly tail: number;
  readonly isClosed: boolean;
  /** The stream was deleted or has expired, but forks still use its data. */
  readonly isGone: boolean;
  readonly ttlSeconds: number | undefined;
  /** 0 for never. */
  readonly expiresAtMs: number;
  /** The `Stream-Seq` of the last append that had one, or an empty string. */
  readonly lastSeq: string;
  /** The number of streams that were forked from this one and still exist. */
  readonly forks: number;
  readonly producers: number;
  readonly origin: Required<ForkOrigin> | undefined;
  /** The number of forks between this stream and one that is no fork. */
  readonly depth: number;
  /** The data before the stream's own: each part ends at `end` and belongs to the stream `key`. */
  readonly inherited: readonly InheritedData[];
  /** In order: the bytes behind the position `from` were appended in this epoch. Those before the first have epoch 0. */
  readonly epochs: readonly { readonly epoch: number; readonly from: number }[];
}

export interface InheritedData {
  readonly key: Uint8Array;
  readonly end: number;
}

/** Length of {@link StreamRow.key}: a commit position and an operation. */
const KEY_BYTES = 10;
const Flag = { closed: 1, gone: 2, ttl: 4, fork: 8, epochs: 16 } as const;

export function encodeStream(row: StreamRow): Uint8Array {
  const { key, contentType, ttlSeconds, origin, inherited, epochs } = row;
  const writer = new ByteWriter(
    64 + contentType.length + (inherited.length + epochs.length) * (KEY_BYTES + 8),
  );
  writer.u8(
    (row.isClosed ? Flag.closed : 0) |
      (row.isGone ? Flag.gone : 0) |
      (ttlSeconds === undefined ? 0 : Flag.ttl) |
      (origin === undefined ? 0 : Flag.fork) |
      (epochs.length === 0 ? 0 : Flag.epochs),
  );
  writer.u48(row.expiresAtMs);
  writer.raw(key);
  writer.varint(row.tail);
  writer.string(contentType);
  if (ttlSeconds !== undefined) writer.varint(ttlSeconds);
  writer.string(row.lastSeq);
  writer.varint(row.forks);
  writer.varint(row.producers);
  if (origin !== undefined) {
    writer.string(origin.source);
    writer.varint(origin.offset);
    writer.varint(origin.subOffset);
    writer.varint(row.depth);
  }
  writer.varint(inherited.length);
  for (const part of inherited) {
    writer.raw(part.key);
    writer.varint(part.end);
  }
  if (epochs.length > 0) writer.varint(epochs.length);
  for (const { epoch, from } of epochs) {
    writer.varint(epoch);
    writer.varint(from);
  }
  return writer.finish();
}

export function decodeStream(bytes: Uint8Array): StreamRow {
  const reader = new ByteReader(bytes);
  const flags = reader.u8();
  const expiresAtMs = reader.u48();
  const key = reader.raw(KEY_BYTES);
  const tail = reader.varint();
  const contentType = reader.string();
  const ttlSeconds = flags & Flag.ttl ? reader.varint() : undefined;
  const lastSeq = reader.string();
  const forks = reader.varint();
  const producers = reader.varint();
  let origin: StreamRow['origin'];
  let depth = 0;
  if (flags & Flag.fork) {
    origin = { source: reader.string(), offset: reader.varint(), subOffset: reader.varint() };
    depth = reader.varint();
  }
  const inherited: InheritedData[] = [];
  for (let count = reader.varint(); count > 0; count--)
    inherited.push({ key: reader.raw(KEY_BYTES), end: reader.varint() });
  const epochs: StreamRow['epochs'][number][] = [];
  for (let count = flags & Flag.epochs ? reader.varint() : 0; count > 0; count--)
    epochs.push({ epoch: reader.varint(), from: reader.varint() });
  reader.expectEnd('a stream row');
  const isClosed = (flags & Flag.closed) !== 0;
  const isGone = (flags & Flag.gone) !== 0;
  return {
    key,
    contentType,
    tail,
    isClosed,
    isGone,
    ttlSeconds,
    expiresAtMs,
    lastSeq,
    forks,
    producers,
    origin,
    depth,
    inherited,
    epochs,
  };
}

/** The time at which a stream expires: the first field after the flags, read for every row that is moved. */
export function expiryOfStream(bytes: Uint8Array): number {
  return new ByteReader(bytes, 1).u48();
}

export function streamKey(ns: number, id: Uint8Array): Uint8Array {
  return joinKey(namespacePrefix(Table.streams, ns), id);
}

/** Reads a stream, even if it has expired. */
export function readStreamRow(reader: StateReader, ns: number, id: string): StreamRow | undefined {
  const row = reader.get(streamKey(ns, encodeUtf8(id)));
  return row && decodeStream(row);
}

/** Whether a stream exists at this time. One that is only kept for its forks has no expiry. */
export function isUnexpired({ expiresAtMs }: StreamRow, nowMs: number): boolean {
  return expiresAtMs === 0 || expiresAtMs > nowMs;
}
