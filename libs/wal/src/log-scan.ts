import type { Disk, DiskAccess, DiskFile } from './disk';
import { LogCorruption, LogFormatUnsupported } from './errors';
import { readLogEnd } from './log-end';
import type { TailPosition } from './log-tail';
import {
  checksum,
  emptyHeader,
  FORMAT_VERSION,
  PREAMBLE_BYTES,
  readHeader,
  readPreamble,
  RECORD_ALIGNMENT_BYTES,
  RECORD_HEADER_BYTES,
  recordBytes,
  type RecordHeader,
  RecordKind,
} from './record';
import { segmentName, segmentNames, segmentSequence } from './segment';

export interface ScannedSegment {
  readonly name: string;
  readonly firstSequence: number;
  readonly file: DiskFile;
  readonly sizeBytes: number;
  /** Length of the valid records from the start of the file. */
  usedBytes: number;
  /** Offset at which the newest batch begins. Everything before it was synced. */
  newestBatchOffset: number;
  records: number;
}

/** Bytes at the end of the last segment that are no valid record and were never proven to be synced. */
export interface TornTail {
  readonly offset: number;
  readonly endOffset: number;
}

/** Receives every valid record in order. The header and the payload are only valid during the call. */
export type RecordVisitor = (
  segment: ScannedSegment,
  offset: number,
  header: Readonly<RecordHeader>,
  payload: () => Uint8Array,
) => void;

/**
 * Reads the segments of a log in order and checks every record against its own checksum, the checksum chain and the
 * sequence. Writes nothing.
 *
 * Invalid bytes are a torn tail when they are in the last segment and nothing proves that they had been synced. The
 * proof is a valid record of a later batch: a batch is written only after the previous one is synced, and every record
 * stores where its batch began. Valid records of the same batch prove nothing, because the pages of one unsynced write
 * reach the disk in any order. All other invalid bytes are corruption, and the scan throws.
 */
export class LogScan {
  readonly segments: ScannedSegment[] = [];
  tornTail: TornTail | undefined;
  private nextSequence = 1;
  private previous = 0;
  private trimmedBelow = 1;
  private readonly header = emptyHeader();

  constructor(
    private readonly disk: Disk,
    private readonly folder: string,
    private readonly access: DiskAccess,
    private readonly visit: RecordVisitor,
  ) {}

  get position(): TailPosition {
    return { nextSequence: this.nextSequence, previous: this.previous, trimmedBelow: this.trimmedBelow };
  }

  /** Throws {@link LogCorruption} or {@link LogFormatUnsupported}; {@link segments} ends where the scan stopped. */
  run(): void {
    const names = segmentNames(this.disk, this.folder);
    for (const [position, name] of names.entries()) this.scanSegment(name, position === names.length - 1);
    const first = this.segments[0];
    if (first !== undefined && first.firstSequence > this.trimmedBelow) {
      throw new LogCorruption(first.name, 0, `segments from sequence ${this.trimmedBelow} on are missing`);
    }
    const { nextSequence: synced = 1 } = readLogEnd(this.disk, this.folder) ?? {};
    if (this.nextSequence < synced) {
      const { name = segmentName(1), usedBytes = 0 } = this.segments.at(-1) ?? {};
      const reason = `the log ends at record ${this.nextSequence - 1}, but ${synced - 1} records had been synced`;
      throw new LogCorruption(name, usedBytes, reason);
    }
  }

  close(): void {
    for (const segment of this.segments) segment.file.close();
  }

  private scanSegment(name: string, isLast: boolean): void {
    const firstSequence = segmentSequence(name) as number;
    const before = this.segments.at(-1);
    if (before === undefined) this.nextSequence = firstSequence;
    else if (firstSequence !== this.nextSequence) {
      const reason = `the segment ends before sequence ${this.nextSequence}, but the next one begins with ${firstSequence}`;
      throw new LogCorruption(before.name, before.usedBytes, reason);
    }
    const file = this.disk.open(`${this.folder}/${name}`, this.access);
    const reader = new SegmentReader(file);
    const segment: ScannedSegment = {
      name,
      firstSequence,
      file,
      sizeBytes: reader.sizeBytes,
      usedBytes: 0,
      newestBatchOffset: 0,
      records: 0,
    };
    this.segments.push(segment);
    const reason = this.scanRecords(segment, reader);
    const endOfData = reader.endOfData(segment.usedBytes);
    if (endOfData === segment.usedBytes) {
      if (isLast || segment.records > 0) return;
      throw new LogCorruption(name, 0, 'the segment is empty, but a later segment exists');
    }
    if (!isLast) throw new LogCorruption(name, segment.usedBytes, `${reason}, and a later segment exists`);
    this.rejectSyncedTail(segment, reader, endOfData, reason);
    this.tornTail = { offset: segment.usedBytes, endOffset: endOfData };
  }

  /** Visits the valid records from the start and returns the reason why they end. */
  private scanRecords(segment: ScannedSegment, reader: SegmentReader): string {
    const preamble = reader.bytes(0, PREAMBLE_BYTES);
    const version = preamble === undefined ? undefined : readPreamble(preamble);
    if (version === undefined) return 'the segment has no valid preamble';
    if (version > FORMAT_VERSION) throw new LogFormatUnsupported(segment.name, version, FORMAT_VERSION);
    const header = this.header;
    for (let offset = PREAMBLE_BYTES; ;) {
      if (!reader.record(offset, header)) return 'no record with a valid checksum';
      this.checkChain(segment, offset, header);
      if (header.kind === RecordKind.segmentHead || header.kind === RecordKind.trim) {
        this.trimmedBelow = header.index;
      }
      this.visit(segment, offset, header, () => reader.payload(offset, header));
      this.nextSequence++;
      this.previous = header.checksum;
      if (header.batchOffset === 0 && segment.records > 0) segment.newestBatchOffset = offset;
      offset += recordBytes(header.payloadBytes);
      segment.usedBytes = offset;
      segment.records++;
    }
  }

  /** A crash cannot produce a valid record in the wrong position, so this is always corruption. */
  private checkChain(segment: ScannedSegment, offset: number, header: Readonly<RecordHeader>): void {
    const isHead = offset === PREAMBLE_BYTES;
    if (isHead !== (header.kind === RecordKind.segmentHead)) {
      throw new LogCorruption(
        segment.name,
        offset,
        'a segment must begin with a segment head and contain only one',
      );
    }
    if (header.sequence !== this.nextSequence) {
      const reason = `sequence ${header.sequence} found where ${this.nextSequence} is expected`;
      throw new LogCorruption(segment.name, offset, reason);
    }
    const chainKnown = !isHead || this.segments.length > 1 || header.sequence === 1;
    if (chainKnown && header.previous !== this.previous) {
      throw new LogCorruption(segment.name, offset, 'the record does not follow the previous one');
    }
  }

  /** Throws when a later record proves that the invalid bytes had been synced. */
  private rejectSyncedTail(
    segment: ScannedSegment,
    reader: SegmentReader,
    endOfData: number,
    reason: string,
  ): void {
    const header = emptyHeader();
    const lastSequence = this.nextSequence + Math.ceil((endOfData - segment.usedBytes) / RECORD_HEADER_BYTES);
    for (let offset = segment.usedBytes; offset < endOfData; offset += RECORD_ALIGNMENT_BYTES) {
      // Checks the cheap conditions first: computing a checksum at every eighth byte takes too long.
      if (!reader.header(offset, header)) continue;
      if (header.sequence <= this.nextSequence || header.sequence > lastSequence) continue;
      if (header.sequence - header.batchOffset <= this.nextSequence || !reader.record(offset, header))
        continue;
      throw new LogCorruption(
        segment.name,
        segment.usedBytes,
        `${reason}, but the later record at byte ${offset} proves that these bytes had been synced`,
      );
    }
  }
}

const WINDOW_BYTES = 1024 * 1024;
const ZERO_BLOCK = Buffer.alloc(64 * 1024);

/** Reads a segment from front to back through a window and validates its records. */
export class SegmentReader {
  readonly sizeBytes: number;
  private window: Buffer;
  private view: DataView;
  private windowStart = 0;
  private windowEnd = 0;

  constructor(
    private readonly file: DiskFile,
    windowBytes = WINDOW_BYTES,
  ) {
    this.sizeBytes = file.sizeBytes();
    this.window = Buffer.allocUnsafeSlow(Math.min(windowBytes, Math.max(this.sizeBytes, 1)));
    this.view = new DataView(this.window.buffer);
  }

  /** Returns the bytes at `position`, valid until the next call; `undefined` if the file ends before their end. */
  bytes(position: number, length: number): Buffer | undefined {
    if (!this.load(position, length)) return undefined;
    return this.window.subarray(position - this.windowStart, position - this.windowStart + length);
  }

  /** Whether a record with a valid checksum is at `position`; its header is then in `header`. */
  record(position: number, header: RecordHeader): boolean {
    if (!this.header(position, header)) return false;
    const total = recordBytes(header.payloadBytes);
    const bytes = this.bytes(position, total);
    return bytes !== undefined && checksum(bytes.subarray(4)) === header.checksum;
  }

  payload(position: number, header: RecordHeader): Buffer {
    const bytes = this.bytes(position + RECORD_HEADER_BYTES, header.payloadBytes);
    if (bytes === undefined) throw new Error('a validated record can no longer be read');
    return bytes;
  }

  /** Decodes the header at `position` without checking the record. */
  header(position: number, header: RecordHeader): boolean {
    if (!this.load(position, RECORD_HEADER_BYTES)) return false;
    return readHeader(this.view, position - this.windowStart, header);
  }

  /** Returns the end of the last nonzero byte at or after `from`; `from` when there is none. */
  endOfData(from: number): number {
    let end = from;
    for (let position = from; position < this.sizeBytes; position += ZERO_BLOCK.byteLength) {
      const length = Math.min(ZERO_BLOCK.byteLength, this.sizeBytes - position);
      const block = this.bytes(position, length);
      if (block === undefined || block.equals(ZERO_BLOCK.subarray(0, length))) continue;
      let last = length - 1;
      while (block[last] === 0) last--;
      end = position + last + 1;
    }
    return end;
  }

  private load(position: number, length: number): boolean {
    if (position >= this.windowStart && position + length <= this.windowEnd) return true;
    if (position + length > this.sizeBytes) return false;
    if (length > this.window.byteLength) {
      this.window = Buffer.allocUnsafeSlow(length);
      this.view = new DataView(this.window.buffer);
    }
    this.windowStart = position;
    this.windowEnd = position + this.file.read(this.window, position);
    return position + length <= this.windowEnd;
  }
}
