import { hash } from 'node:crypto';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import {
  downloadPart,
  endOfLog,
  entryTime,
  isCommand,
  storedEntries,
  type BackupTarget,
  type Base,
  type StoredGroup,
} from '#backup';
import { ByteWriter, commandNamespace } from '#codec';
import { type LogEntry, type LogIndex, matchesName } from '#contracts';
import { beginState, rollForward, withoutSkipped, type StateStore } from '#replication';
import { openArchive, partName, readPart, type PartTrailer } from '#snapshots';
import {
  ApplyBatch,
  RowsOfNamespace,
  decodeRecordedRows,
  digestOfPiece,
  encodeRecordedRows,
  isRecordedRows,
  rowsOfPiece,
} from '#state-machine';
import { RocksStateStores, type StateMemory } from '#storage';
import { nodeDisk } from '#wal';

export interface ReplayOptions {
  readonly target: BackupTarget;
  readonly stored: StoredGroup;
  /** A namespace, or a pattern for all that match it. */
  readonly ns: string;
  /** An empty folder. */
  readonly folder: string;
  readonly memory: StateMemory;
  /** Value of RAFT_SKIP_ENTRIES. */
  readonly skippedEntries: string;
  readonly signal: AbortSignal;
}

/** Entries that are applied without a break, so that requests don't wait for long. */
const SLICE_ENTRIES = 64;
const SLICE_BYTES = 256 * 1024;

export const digest = (bytes: Uint8Array): string => hash('sha256', bytes, 'hex');

/** Returns the namespace of a command; `undefined` if it concerns the whole group. */
const namespaceOf = ({ data }: LogEntry): string | undefined =>
  isRecordedRows(data) ? undefined : commandNamespace(data)?.ns;

export function isCommandOf(entry: LogEntry, ns: string): boolean {
  const owner = isCommand(entry) ? namespaceOf(entry) : undefined;
  return owner !== undefined && matchesName(ns, owner);
}

/**
 * Computes a base of a backup and the log after it without one namespace.
 *
 * Its commands can't just be left out: they take commit positions, which later conditions of other namespaces refer to,
 * and its rows influence expiry and compaction. So the log is applied, and each command that depends on those rows is
 * replaced with the rows that it wrote for others. After every entry, the result is the original state without the rows
 * of the namespace.
 */
export class Replay {
  private readonly rows: RowsOfNamespace;
  private readonly end: LogIndex;
  private readonly file: string;
  /** Only opened once an entry needs it. */
  private store: StateStore | undefined;
  private pending: LogEntry[] = [];
  private pendingBytes = 0;

  private constructor(
    private readonly options: ReplayOptions,
    private readonly base: Base,
  ) {
    this.rows = new RowsOfNamespace(options.ns);
    this.end = endOfLog(options.stored, base.index);
    this.file = path.join(options.folder, 'base');
  }

  /** Rejects with `SnapshotCorruption` if the base is corrupt. */
  static async from(options: ReplayOptions, base: Base): Promise<Replay> {
    const replay = new Replay(options, base);
    if (base.snapshot === undefined) return replay;
    await downloadPart(options.target, base.snapshot, replay.file);
    await replay.readBase((bytes) => {
      for (const [key, value] of rowsOfPiece(bytes)) replay.rows.learn(key, value);
    });
    return replay;
  }

  /** Whether the stored log leads from the base to an entry. */
  reaches({ index }: LogEntry): boolean {
    return index <= this.end;
  }

  /** Writes the base without the namespace; `undefined` if it has no rows of it. Call it before {@link next}. */
  async rewriteBase(): Promise<string | undefined> {
    const { snapshot } = this.base;
    if (snapshot === undefined || !this.rows.isFound) return undefined;
    const { group } = this.options.stored;
    const dir = path.join(this.options.folder, 'rewritten');
    const writer = (await openArchive({ dir, disk: nodeDisk })).begin(snapshot.snapshotId, group);
    const written = { rows: 0, digest: '' };
    try {
      const { part } = await this.readBase(async (original) => {
        const kept = [...rowsOfPiece(original)].filter(([key]) => !this.rows.has(key));
        if (kept.length === 0) return;
        const piece = new ByteWriter(original.length);
        for (const field of kept.flat()) piece.sized(field);
        const bytes = piece.finish();
        written.rows += kept.length;
        written.digest = digestOfPiece(written.digest, bytes, digest);
        await writer.write({ bytes, rows: kept.length, isLast: false });
      });
      await writer.finish({ ...part, ...written });
      return `${path.join(dir, partName(snapshot.snapshotId, group))}.tmp`;
    } finally {
      await writer.close();
    }
  }

  /** Takes the entries after the base in order. Returns the replacement of an entry's data, if it needs one. */
  async next(entry: LogEntry): Promise<Uint8Array | undefined> {
    const { ns } = this.options;
    const owner = isCommand(entry) ? (namespaceOf(entry) ?? (this.rows.isFound ? ns : undefined)) : undefined;
    if (owner === undefined || !matchesName(ns, owner)) {
      if (this.store !== undefined) await this.add(this.store, entry);
      return undefined;
    }
    const store = this.store ?? (await this.open((entry.index - 1) as LogIndex));
    await this.applyPending(store);
    const { index, term, data } = this.asApplied([entry])[0] ?? entry;
    const batch = new ApplyBatch(store, digest);
    if (!isRecordedRows(data)) batch.apply(index, term, data);
    const { puts, deletes } = isRecordedRows(data) ? decodeRecordedRows(data) : batch.finish();
    for (const [key, value] of puts) this.rows.learn(key, value);
    const others = {
      puts: puts.filter(([key]) => !this.rows.has(key)),
      deletes: deletes.filter((key) => !this.rows.has(key)),
    };
    const recorded = encodeRecordedRows(others, entryTime(entry));
    store.write({ puts, deletes });
    return recorded;
  }

  async close(): Promise<void> {
    await this.store?.close();
  }

  private async open(through: LogIndex): Promise<StateStore> {
    const { target, stored, folder, memory } = this.options;
    const store = await new RocksStateStores({ folder: path.join(folder, 'state'), memory }).open(
      stored.group,
    );
    this.store = store;
    if (this.base.snapshot === undefined) beginState(store, [], digest);
    else await this.readBase((bytes) => store.write({ puts: [...rowsOfPiece(bytes)], deletes: [] }));
    for await (const entries of storedEntries(target, stored, this.base.index, through)) {
      for (const entry of entries) await this.add(store, entry);
    }
    return store;
  }

  private async add(store: StateStore, entry: LogEntry): Promise<void> {
    this.pending.push(entry);
    this.pendingBytes += entry.data.length;
    if (this.pending.length >= SLICE_ENTRIES || this.pendingBytes >= SLICE_BYTES)
      await this.applyPending(store);
  }

  private async applyPending(store: StateStore): Promise<void> {
    const entries = this.asApplied(this.pending);
    [this.pending, this.pendingBytes] = [[], 0];
    if (entries.length > 0) await rollForward({ store, digest, entries, target: { kind: 'latest' } });
    await this.pause();
  }

  private asApplied(entries: readonly LogEntry[]): readonly LogEntry[] {
    return [...withoutSkipped(this.options.stored.group, entries, this.options.skippedEntries)];
  }

  private readBase(take: (bytes: Uint8Array) => void | Promise<void>): Promise<PartTrailer> {
    const onPiece = async (bytes: Uint8Array): Promise<void> => {
      await take(bytes);
      await this.pause();
    };
    return readPart({ disk: nodeDisk, path: this.file, digest, onPiece });
  }

  private async pause(): Promise<void> {
    await setImmediate();
    this.options.signal.throwIfAborted();
  }
}
