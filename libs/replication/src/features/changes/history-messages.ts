import {
  ByteReader,
  ByteWriter,
  decodeChangeBatches,
  decodeScannedObjects,
  encodeChangeBatches,
  encodeScannedObjects,
} from '#codec';
import {
  type ChangeBatch,
  commitSeq,
  type CommitSeq,
  type GroupId,
  type ReplacedDetail,
  type ScannedObject,
} from '#contracts';
import type { WatchFilter } from '#watch';
import { decodeBody } from '../../protocol/json-bodies';

/** Requests a page of a namespace's changes from a node with a replica (`PeerKind.changes`). */
export interface ChangesRequest {
  readonly group: GroupId;
  readonly ns: string;
  /** First position wanted, inclusive. */
  readonly from: number;
  readonly maxBytes: number;
  /** Maximum wait for a change if there is none yet, in milliseconds. */
  readonly waitMs: number;
  /** A position that a client claims to have seen. If the replica lacks it, it asks a quorum before it responds. */
  readonly seen: number;
  /** The part of replaced versions that the changes must contain. Absent in requests of early releases. */
  readonly detail?: ReplacedDetail;
  /** Events at `from` that the sender already has. Absent if it can't join the parts of a batch. */
  readonly skip?: number;
  /** Whether a receiver without a replica should fetch the changes for its region. */
  readonly relay?: boolean;
}

/** A page of changes, and the position of the replica that served it. */
export interface ChangesResponse {
  readonly position: CommitSeq;
  readonly firstAvailable: CommitSeq;
  readonly through: CommitSeq;
  readonly batches: readonly ChangeBatch[];
}

/** Requests the next page of a scan of the live objects (`PeerKind.scan`). */
export interface ScanRequest {
  readonly group: GroupId;
  readonly ns: string;
  /** 0 opens a scan. */
  readonly scan: number;
  /** Number of the page, from 0. The newest page can be requested again. A negative number closes the scan. */
  readonly page: number;
  readonly maxBytes: number;
  readonly filter: WatchFilter;
}

export interface ScanResponse {
  readonly scan: number;
  readonly position: CommitSeq;
  /** Empty at the end of the scan. */
  readonly rows: readonly ScannedObject[];
}

export function encodeRequest(question: ChangesRequest | ScanRequest): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(question));
}

export function decodeChangesRequest(body: Uint8Array): ChangesRequest {
  const number = 'number';
  const numbers = { group: number, from: number, maxBytes: number, waitMs: number, seen: number } as const;
  return decodeBody<ChangesRequest>(body, { ...numbers, ns: 'string' });
}

export function decodeScanRequest(body: Uint8Array): ScanRequest {
  const number = 'number';
  const numbers = { group: number, scan: number, page: number, maxBytes: number } as const;
  return decodeBody<ScanRequest>(body, { ...numbers, ns: 'string', filter: 'object' });
}

export function encodeChangesResponse(answer: ChangesResponse): Uint8Array {
  const batches = encodeChangeBatches(answer.batches);
  const writer = new ByteWriter(24 + batches.length);
  writer.u64(answer.position);
  writer.u64(answer.firstAvailable);
  writer.u64(answer.through);
  writer.raw(batches);
  return writer.finish();
}

export function decodeChangesResponse(body: Uint8Array): ChangesResponse {
  const reader = new ByteReader(body);
  return {
    position: commitSeq(reader.u64()),
    firstAvailable: commitSeq(reader.u64()),
    through: commitSeq(reader.u64()),
    batches: decodeChangeBatches(reader.raw(reader.remaining)),
  };
}

export function encodeScanResponse({ scan, position, rows }: ScanResponse): Uint8Array {
  const objects = encodeScannedObjects(rows);
  const writer = new ByteWriter(16 + objects.length);
  writer.u64(scan);
  writer.u64(position);
  writer.raw(objects);
  return writer.finish();
}

export function decodeScanResponse(body: Uint8Array): ScanResponse {
  const reader = new ByteReader(body);
  const scan = reader.u64();
  const position = commitSeq(reader.u64());
  return { scan, position, rows: decodeScannedObjects(reader.raw(reader.remaining)) };
}
