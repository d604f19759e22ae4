import type { Pass, ScheduledJob, StateStore } from '#replication';
import type { Row } from '../derived-scan';
import { compressInThread } from '../large-write-thread';
import type { StateJobs } from '../state-jobs';
import { mayCompress } from './compression';
import {
  encodeReference,
  isPiece,
  LARGE_VALUE_BYTES,
  MARKER_KEY,
  type Piece,
  pieceName,
  type Reference,
  storedBytesOf,
} from './reference';
import type { StoredValue } from './value-files';
import type { ValueReader } from './value-reader';
import { isPlanned, type Layout, layoutsOf } from './value-splitter';

const MIB = 1_048_576;
/** Each batch costs a sync. The values of a batch in progress are written twice if RocksDB flushes at that moment. */
export const BATCH_BYTES = { least: MIB / 2, most: 2 * MIB };
/** Values beyond this backlog stay in RocksDB until the collector finds them. */
const BACKLOG_BYTES = 128 * MIB;

export interface ValueMoverOptions extends StateJobs {
  readonly reader: ValueReader;
  readonly tables: StateStore;
  /** While a write in steps is in progress, returns its end. */
  readonly largeWrite: () => Promise<void> | undefined;
  readonly isDiskLow: () => boolean;
  /** Receives the stored bytes of a row that has changed during its move. */
  readonly onWasted: (bytes: number) => void;
}

/**
 * Moves values into the growing value file, from their rows or from other files.
 *
 * Invariant: a reference is written only after its pieces are synced, and only if its row has not changed. So a move changes
 * nothing that a read returns, and it may fail or be lost at any point.
 */
export class ValueMover {
  private readonly backlog: { readonly key: Uint8Array; readonly bytes: number }[] = [];
  private backlogBytes = 0;
  private last: Promise<unknown> = Promise.resolve();
  private isStopped = false;
  /** The files that are being emptied, and the new place of each piece that has left them, by its name. */
  private emptied: { readonly files: ReadonlySet<number>; readonly copies: Map<string, Piece> } | undefined;
  private readonly job: ScheduledJob;

  constructor(private readonly options: ValueMoverOptions) {
    const { jobs, keyOf } = options;
    this.job = jobs.add({
      name: 'value_move',
      keyOf,
      isDue: () => this.isDue(),
      work: (pass) => this.moveBacklog(pass),
    });
  }

  /** Whether new values are being moved. */
  get isBusy(): boolean {
    return this.job.isRunning();
  }

  /** Notes a row that was written with a large value. */
  add(key: Uint8Array, bytes: number): void {
    if (this.backlogBytes >= BACKLOG_BYTES) return;
    // The key may be a view of a much larger buffer.
    this.backlog.push({ key: new Uint8Array(key), bytes });
    this.backlogBytes += bytes;
    this.job.wake();
  }

  /** Moves the current values of these rows. Once it resolves, none of them refers to a file that is being emptied. */
  move(keys: readonly Uint8Array[]): Promise<void> {
    return this.exclusively(async () => {
      const { reader, tables, largeWrite, onWasted } = this.options;
      const rows = this.movableRows(keys);
      if (rows.length === 0) return;
      const references = await this.store(layoutsOf(reader, rows));
      while (largeWrite() !== undefined) await largeWrite();
      this.expectRunning();
      const puts: Row[] = [[MARKER_KEY, reader.marker]];
      for (const [at, [key, before]] of rows.entries()) {
        const reference = references[at] as Reference;
        const current = tables.get(key);
        if (current !== undefined && Buffer.compare(current, before) === 0)
          puts.push([key, encodeReference(reader.marker, reference)]);
        else onWasted(storedBytesOf(reference.parts.filter(isPiece)));
      }
      tables.write({ puts, deletes: [] });
    });
  }

  /**
   * Runs a pass that moves the rows with pieces in these files. During the pass, no new reference points into them: the
   * pass may already be behind its row. Each piece is copied once, however many rows have it.
   */
  async emptying(files: ReadonlySet<number>, pass: () => Promise<unknown>): Promise<void> {
    await this.exclusively(() => {
      this.options.reader.files.seal();
      this.emptied = { files, copies: new Map() };
    });
    try {
      await pass();
    } finally {
      this.emptied = undefined;
    }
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
    this.job.stop();
    await this.last;
  }

  private isDue(): boolean {
    return this.backlogBytes >= BATCH_BYTES.least && !this.options.isDiskLow();
  }

  /** After a failure, the values of the batch stay in their rows. */
  private async moveBacklog(pass: Pass): Promise<void> {
    // The write that has filled the batch must not wait for it.
    await pass.nextTurn();
    while (!pass.isCancelled && this.isDue()) await this.move(this.takeBatch());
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

  /** Appends the missing pieces of these layouts. */
  private async store(layouts: readonly Layout[]): Promise<readonly Reference[]> {
    const { emptied } = this;
    const { files } = this.options.reader;
    const planned = [...new Set(layouts.flatMap(({ parts }) => parts.filter(isPlanned)))];
    const added = planned.filter(({ existing }) => existing === undefined);
    const leaving = new Map<string, Piece>();
    for (const { existing } of planned)
      if (existing && emptied?.files.has(existing.file) && !emptied.copies.has(pieceName(existing)))
        leaving.set(pieceName(existing), existing);
    const values = await compressed(added.map(({ content }) => content as Uint8Array));
    // A piece from another file keeps its bytes.
    for (const piece of leaving.values())
      values.push({ stored: files.read(piece), valueBytes: piece.valueBytes });
    const appended = values.length > 0 ? await files.append(values) : [];
    const pieces = new Map(added.map((piece, at) => [piece, appended[at] as Piece]));
    for (const [at, name] of [...leaving.keys()].entries())
      emptied?.copies.set(name, appended[added.length + at] as Piece);
    for (const piece of planned)
      if (piece.existing) pieces.set(piece, emptied?.copies.get(pieceName(piece.existing)) ?? piece.existing);
    return layouts.map(({ hint, parts }) => ({
      hint,
      parts: parts.map((part) => (isPlanned(part) ? (pieces.get(part) as Piece) : part)),
    }));
  }

  private expectRunning(): void {
    if (this.isStopped) throw new Error(`state in ${this.options.reader.files.folder} is closed`);
  }
}

async function compressed(contents: readonly Uint8Array[]): Promise<StoredValue[]> {
  const tried = contents.filter(mayCompress);
  const results = tried.length > 0 ? await compressInThread(tried) : [];
  const deflated = new Map(tried.map((content, at) => [content, results[at]]));
  return contents.map((content) => ({
    stored: deflated.get(content) ?? content,
    valueBytes: content.length,
  }));
}
