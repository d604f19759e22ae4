import type { StateStore } from '#replication';
import type { Row } from '../derived-scan';
import { compressInThread } from '../large-write-thread';
import { mayCompress } from './compression';
import { encodeReference, LARGE_VALUE_BYTES, MARKER_KEY, type Reference } from './reference';
import type { StoredValue } from './value-files';
import type { ValueReader } from './value-reader';

const MIB = 1_048_576;
/** Each batch costs a sync. The values of a batch in progress are written twice if RocksDB flushes at that moment. */
export const BATCH_BYTES = { least: MIB / 2, most: 2 * MIB };
/** Values beyond this backlog stay in RocksDB until the collector finds them. */
const BACKLOG_BYTES = 128 * MIB;

export interface ValueMoverOptions {
  readonly reader: ValueReader;
  readonly tables: StateStore;
  /** While a write in steps is in progress, returns its end. */
  readonly largeWrite: () => Promise<void> | undefined;
  readonly isDiskLow: () => boolean;
  /** Receives the bytes that were appended for a row that has changed during its move. */
  readonly onWasted: (bytes: number) => void;
}

/**
 * Moves values into the growing value file, from their rows or from other files.
 *
 * Invariant: a reference is written only after its value is synced, and only if its row has not changed. So a move changes
 * nothing that a read returns, and it may fail or be lost at any point.
 */
export class ValueMover {
  private readonly backlog: { readonly key: Uint8Array; readonly bytes: number }[] = [];
  private backlogBytes = 0;
  private last: Promise<unknown> = Promise.resolve();
  private isStopped = false;
  /** Whether new values are being moved. */
  isBusy = false;

  constructor(private readonly options: ValueMoverOptions) {}

  /** Notes a row that was written with a large value. */
  add(key: Uint8Array, bytes: number): void {
    if (this.backlogBytes >= BACKLOG_BYTES) return;
    // The key may be a view of a much larger buffer.
    this.backlog.push({ key: new Uint8Array(key), bytes });
    this.backlogBytes += bytes;
    if (this.isBusy || this.backlogBytes < BATCH_BYTES.least) return;
    this.isBusy = true;
    setImmediate(() => void this.moveBacklog());
  }

  /** Moves the current values of these rows. Once it resolves, none of them refers to an earlier file. */
  move(keys: readonly Uint8Array[]): Promise<void> {
    return this.exclusively(async () => {
      const { reader, tables, largeWrite, onWasted } = this.options;
      const rows = this.movableRows(keys);
      if (rows.length === 0) return;
      const references = await reader.files.append(await this.storedValues(rows));
      while (largeWrite() !== undefined) await largeWrite();
      this.expectRunning();
      const puts: Row[] = [[MARKER_KEY, reader.marker]];
      for (const [at, [key, before]] of rows.entries()) {
        const reference = references[at] as Reference;
        const current = tables.get(key);
        if (current !== undefined && Buffer.compare(current, before) === 0)
          puts.push([key, encodeReference(reader.marker, reference)]);
        else onWasted(reference.storedBytes);
      }
      tables.write({ puts, deletes: [] });
    });
  }

  /** Runs work between two moves. */
  exclusively<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const next = this.last.then(() => {
      this.expectRunning();
      return work();
    });
    this.last = next.catch(() => undefined);
    return next;
  }

  /** Resolves once no file is being written. */
  async stop(): Promise<void> {
    this.isStopped = true;
    await this.last;
  }

  private async moveBacklog(): Promise<void> {
    try {
      while (this.backlogBytes >= BATCH_BYTES.least && !this.options.isDiskLow())
        await this.move(this.takeBatch());
    } catch {
      // The values stay in their rows. Reads and writes report a full or corrupt disk.
    }
    this.isBusy = false;
  }

  private takeBatch(): readonly Uint8Array[] {
    const keys: Uint8Array[] = [];
    let batchBytes = 0;
    for (const { key, bytes } of this.backlog) {
      keys.push(key);
      batchBytes += bytes;
      if (batchBytes >= BATCH_BYTES.most) break;
    }
    this.backlog.splice(0, keys.length);
    this.backlogBytes -= batchBytes;
    return keys;
  }

  private movableRows(keys: readonly Uint8Array[]): readonly Row[] {
    const { reader, tables } = this.options;
    return keys.flatMap((key): Row[] => {
      const stored = tables.get(key);
      if (stored === undefined) return [];
      return stored.length >= LARGE_VALUE_BYTES || reader.referenceIn(key, stored) ? [[key, stored]] : [];
    });
  }

  /** A value from another file keeps its bytes. */
  private async storedValues(rows: readonly Row[]): Promise<readonly StoredValue[]> {
    const { reader } = this.options;
    const values = rows
      .map(([, value]) => value)
      .filter((value) => value.length >= LARGE_VALUE_BYTES && mayCompress(value));
    const results = values.length > 0 ? await compressInThread(values) : [];
    const compressed = new Map(values.map((value, at) => [value, results[at]]));
    return rows.map(([key, value]) => {
      const reference = reader.referenceIn(key, value);
      if (reference === undefined)
        return { stored: compressed.get(value) ?? value, valueBytes: value.length };
      return { stored: reader.files.read(reference), valueBytes: reference.valueBytes };
    });
  }

  private expectRunning(): void {
    if (this.isStopped) throw new Error(`state in ${this.options.reader.files.folder} is closed`);
  }
}
