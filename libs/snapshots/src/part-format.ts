import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, decodeUtf8, encodeUtf8 } from '#codec';
import type { SnapshotPart } from '#replication';
import { expectPart, expectSnapshotId } from './record-rules';

/** Byte layout of a part's file; FORMAT.md explains every number. */
export const PART_FORMAT_VERSION = 7;
export const PREAMBLE_BYTES = 16;
export const BLOCK_HEADER_BYTES = 20;
/** Maximum block length: far above any real one, and low enough to detect a corrupt length field. */
export const MAX_BLOCK_BYTES = 1 << 28;

const MAGIC = Uint8Array.from([0x41, 0x53, 0x53, 0x4e, 0x41, 0x50, 0x0d, 0x0a]);

export const BlockKind = { rows: 1, end: 2 } as const;

export interface BlockHeader {
  readonly kind: number;
  readonly rows: number;
  /** Length of the uncompressed rows. */
  readonly rawBytes: number;
  readonly storedBytes: number;
}

/** Content of the last block: the part and the snapshot that it belongs to. */
export interface PartTrailer {
  readonly snapshotId: string;
  readonly part: Omit<SnapshotPart, 'bytes'>;
}

export function encodePreamble(): Uint8Array {
  const writer = new ByteWriter(PREAMBLE_BYTES);
  writer.raw(MAGIC);
  writer.u32(PART_FORMAT_VERSION);
  writer.u32(crc32(writer.view()));
  return writer.finish();
}

/** Returns the version in the preamble; `undefined` when the bytes are no preamble. */
export function readPreamble(bytes: Uint8Array): number | undefined {
  if (bytes.length < PREAMBLE_BYTES || MAGIC.some((byte, at) => bytes[at] !== byte)) return undefined;
  const reader = new ByteReader(bytes, MAGIC.length);
  const version = reader.u32();
  return reader.u32() === crc32(bytes.subarray(0, 12)) ? version : undefined;
}

/** Encodes a block header. Its checksum covers the rest of the header and the stored bytes. */
export function encodeBlockHeader(header: BlockHeader, stored: Uint8Array): Uint8Array {
  const writer = new ByteWriter(BLOCK_HEADER_BYTES);
  writer.u32(header.kind);
  writer.u32(header.rows);
  writer.u32(header.rawBytes);
  writer.u32(header.storedBytes);
  writer.u32(crc32(stored, crc32(writer.view())));
  return writer.finish();
}

export function readBlockHeader(bytes: Uint8Array): BlockHeader & { readonly checksum: number } {
  const reader = new ByteReader(bytes);
  return {
    kind: reader.u32(),
    rows: reader.u32(),
    rawBytes: reader.u32(),
    storedBytes: reader.u32(),
    checksum: reader.u32(),
  };
}

export function hasValidChecksum(header: Uint8Array, stored: Uint8Array): boolean {
  return (
    readBlockHeader(header).checksum === crc32(stored, crc32(header.subarray(0, BLOCK_HEADER_BYTES - 4)))
  );
}

export function encodeTrailer(trailer: PartTrailer): Uint8Array {
  return encodeUtf8(JSON.stringify(trailer));
}

/** Throws when the bytes are not a valid trailer. */
export function decodeTrailer(bytes: Uint8Array): PartTrailer {
  const trailer = JSON.parse(decodeUtf8(bytes)) as PartTrailer;
  expectSnapshotId(trailer.snapshotId);
  expectPart(trailer.part);
  return trailer;
}
