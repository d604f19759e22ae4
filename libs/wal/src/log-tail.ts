import type { Place } from './group-log';
import {
  checksum,
  MAX_PAYLOAD_BYTES,
  paddingBytes,
  PREAMBLE_BYTES,
  RECORD_HEADER_BYTES,
  recordBytes,
  RecordKind,
  writeChecksum,
  writeHeader,
  writePreamble,
} from './record';
import { firstSegmentBytes, type Segment, type SegmentTable } from './segment';

/**
 * Payloads up to this length are copied behind their headers; longer ones are written from their own buffers. Below
 * about 8 KiB, a memory copy is cheaper than another element of a `writev` (measured, see README.md).
 */
const COPIED_PAYLOAD_BYTES = 8 * 1024;
/** Maximum length of a batch with several entries, which bounds the time that a sync waits for data. */
const BATCH_BYTES = 4 * 1024 * 1024;

const NO_PAYLOAD = new Uint8Array(0);
const ZEROS = new Uint8Array(RECORD_HEADER_BYTES);

/** Position of the next record: found by recovery, or the start of the log. */
export interface TailPosition {
  readonly nextSequence: number;
  /** Checksum of the last record, 0 before the first. */
  readonly previous: number;
  readonly trimmedBelow: number;
}

/** The fields of a record that the caller sets; the tail sets the others. */
export interface RecordFields {
  readonly kind: RecordKind;
  readonly group: number;
  readonly term: number;
  readonly index: number;
  readonly entryKind?: number;
  readonly payload?: Uint8Array;
}

/**
 * Encodes records at the end of the log, in memory. Positions, sequences and the checksum chain are assigned here, in
 * the order of the calls, before anything is written.
 */
export class LogTail {
  nextSequence: number;
  /** Sequence below which segments may be missing at the next start. */
  trimmedBelow: number;
  private previous: number;
  private readonly pool = new ChunkPool();
  private readonly batches: Batch[] = [];
  private gathering: Batch | undefined;
  private startsNewSegment = false;

  constructor(
    private readonly segments: SegmentTable,
    private readonly segmentBytes: number,
    position: TailPosition,
  ) {
    this.nextSequence = position.nextSequence;
    this.previous = position.previous;
    this.trimmedBelow = position.trimmedBelow;
  }

  put(fields: RecordFields): Place {
    const payload = fields.payload ?? NO_PAYLOAD;
    if (payload.byteLength > MAX_PAYLOAD_BYTES)
      throw new RangeError(`the entry is longer than ${MAX_PAYLOAD_BYTES} bytes`);
    const bytes = recordBytes(payload.byteLength);
    const batch = this.batchFor(bytes);
    const segment = batch.segment;
    const place: Place = { segmentId: segment.id, offset: segment.usedBytes, bytes };
    this.encode(batch, fields, payload);
    segment.usedBytes += bytes;
    return place;
  }

  /** Makes the next record begin a new segment. */
  startNewSegment(): void {
    this.startsNewSegment = true;
  }

  /** Runs `callback` once all records put so far are synced. Returns false if they already are. */
  whenDurable(callback: () => void): boolean {
    const batch = this.gathering ?? this.batches.at(-1);
    if (batch === undefined) return false;
    batch.callbacks.push(callback);
    return true;
  }

  /** Returns the oldest batch that is not synced. Closes it, so that later records go to another batch. */
  oldestBatch(): Batch | undefined {
    const batch = this.batches[0];
    if (batch === this.gathering) this.gathering = undefined;
    return batch;
  }

  /** Removes the oldest batch, which is synced, and reuses its memory. */
  batchDone(): void {
    const batch = this.batches.shift();
    if (batch !== undefined) this.pool.give(batch.chunks);
  }

  private batchFor(bytes: number): Batch {
    let segment = this.segments.newest();
    const headBytes = PREAMBLE_BYTES + RECORD_HEADER_BYTES;
    const limitBytes =
      segment?.firstSequence === 1 ? firstSegmentBytes(this.segmentBytes) : this.segmentBytes;
    const full =
      segment !== undefined &&
      segment.usedBytes > headBytes &&
      (this.startsNewSegment || segment.usedBytes + bytes > limitBytes);
    this.startsNewSegment = false;
    if (segment === undefined || full) segment = this.segments.add(this.nextSequence, undefined);
    let batch = this.gathering;
    if (batch === undefined || batch.segment !== segment || batch.bytes + bytes > BATCH_BYTES) {
      batch = new Batch(this.pool, segment, this.nextSequence);
      this.batches.push(batch);
      this.gathering = batch;
      if (segment.usedBytes === 0) {
        const at = batch.reserve(PREAMBLE_BYTES);
        writePreamble(batch.room().view, at);
        this.encode(
          batch,
          { kind: RecordKind.segmentHead, group: 0, term: 0, index: this.trimmedBelow },
          NO_PAYLOAD,
        );
        segment.usedBytes = headBytes;
      }
    }
    return batch;
  }

  private encode(batch: Batch, fields: RecordFields, payload: Uint8Array): void {
    const payloadBytes = payload.byteLength;
    const copied = payloadBytes <= COPIED_PAYLOAD_BYTES;
    const padding = paddingBytes(payloadBytes);
    const contiguousBytes = copied ? RECORD_HEADER_BYTES + payloadBytes + padding : RECORD_HEADER_BYTES;
    const at = batch.reserve(contiguousBytes);
    const { bytes, view } = batch.room();
    const sequence = this.nextSequence++;
    writeHeader(view, at, {
      payloadBytes,
      previous: this.previous,
      kind: fields.kind,
      entryKind: fields.entryKind ?? 0,
      group: fields.group,
      batchOffset: sequence - batch.firstSequence,
      sequence,
      term: fields.term,
      index: fields.index,
    });
    if (copied) {
      bytes.set(payload, at + RECORD_HEADER_BYTES);
      bytes.fill(0, at + contiguousBytes - padding, at + contiguousBytes);
    }
    let sum = checksum(bytes.subarray(at + 4, at + contiguousBytes));
    if (!copied) {
      batch.refer(payload);
      sum = checksum(payload, sum);
      if (padding > 0) {
        const zeros = ZEROS.subarray(0, padding);
        batch.refer(zeros);
        sum = checksum(zeros, sum);
      }
    }
    writeChecksum(view, at, sum);
    this.previous = sum;
  }
}

const CHUNK_BYTES = 256 * 1024;
/** Chunks kept for reuse: enough for the batch being written and the batch being filled. */
const KEPT_CHUNKS = 16;

/** Buffer that collects record headers and small payloads. */
export interface Chunk {
  readonly bytes: Buffer;
  readonly view: DataView;
}

/** Lends chunks to batches, so that a busy log allocates none. */
export class ChunkPool {
  private readonly free: Chunk[] = [];

  take(): Chunk {
    const kept = this.free.pop();
    if (kept !== undefined) return kept;
    const bytes = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    return { bytes, view: new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength) };
  }

  give(chunks: readonly Chunk[]): void {
    for (const chunk of chunks) {
      if (this.free.length < KEPT_CHUNKS) this.free.push(chunk);
    }
  }
}

/** Records that one synced write makes durable, all in one segment. */
export class Batch {
  readonly offset: number;
  readonly chunks: Chunk[] = [];
  readonly callbacks: (() => void)[] = [];
  bytes = 0;
  private readonly gathered: Uint8Array[] = [];
  private chunk: Chunk | undefined;
  private chunkUsed = 0;
  private chunkFlushed = 0;

  constructor(
    private readonly pool: ChunkPool,
    readonly segment: Segment,
    /** Every record before this sequence is synced before the batch is written. */
    readonly firstSequence: number,
  ) {
    this.offset = segment.usedBytes;
  }

  /** Reserves `bytes` (at most a chunk) at the end of the batch and returns their offset in {@link room}. */
  reserve(bytes: number): number {
    if (this.chunk === undefined || this.chunkUsed + bytes > CHUNK_BYTES) {
      this.flushChunk();
      this.chunk = this.pool.take();
      this.chunks.push(this.chunk);
      this.chunkUsed = 0;
      this.chunkFlushed = 0;
    }
    const at = this.chunkUsed;
    this.chunkUsed += bytes;
    this.bytes += bytes;
    return at;
  }

  room(): Chunk {
    if (this.chunk === undefined) throw new Error('no bytes were reserved');
    return this.chunk;
  }

  /** Adds bytes without copying them. */
  refer(bytes: Uint8Array): void {
    this.flushChunk();
    this.gathered.push(bytes);
    this.bytes += bytes.byteLength;
  }

  /** Returns the buffers of the whole batch in order. */
  parts(): readonly Uint8Array[] {
    this.flushChunk();
    return this.gathered;
  }

  private flushChunk(): void {
    if (this.chunk === undefined || this.chunkFlushed === this.chunkUsed) return;
    this.gathered.push(this.chunk.bytes.subarray(this.chunkFlushed, this.chunkUsed));
    this.chunkFlushed = this.chunkUsed;
  }
}
