import { ByteReader, ByteWriter } from '#codec';

/** Requests bytes of a download: a series of pages, each behind its length. See FORMAT.md, "Downloads". */
export interface RangeRequest {
  readonly download: number;
  /** The receiver has all bytes before this offset. */
  readonly received: number;
  readonly offset: number;
  /** 0 ends the download. */
  readonly length: number;
  /** The `PeerKind` of the pages and, at offset 0, the request for the first one. */
  readonly kind: number;
  readonly first: Uint8Array;
}

export const PAGE_HEADER_BYTES = 4;

export function encodeRangeRequest(request: RangeRequest): Uint8Array {
  const writer = new ByteWriter(29 + request.first.length);
  writer.u64(request.download);
  writer.u64(request.received);
  writer.u64(request.offset);
  writer.u32(request.length);
  writer.u8(request.kind);
  writer.raw(request.first);
  return writer.finish();
}

export function decodeRangeRequest(body: Uint8Array): RangeRequest {
  const reader = new ByteReader(body);
  return {
    download: reader.u64(),
    received: reader.u64(),
    offset: reader.u64(),
    length: reader.u32(),
    kind: reader.u8(),
    first: reader.raw(reader.remaining),
  };
}
