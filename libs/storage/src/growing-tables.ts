import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ROCKS_DATA_FILE } from './rocks-options';

/** Minimum time between two rounds. A compaction writes about 10 MiB in this time. */
const ROUND_MS = 100;
/** A file that hasn't grown in this many rounds is complete. */
const IDLE_ROUNDS = 10;

/**
 * Syncs table and blob files in pieces while RocksDB writes them. RocksDB syncs a file only at its end, and the binding has no
 * `bytes_per_sync`. Writes of the Raft log then waited behind up to 64 MiB, for more than 100 ms.
 *
 * Errors are ignored: Linux also reports a failed sync to RocksDB, whose descriptor is older.
 */
export class GrowingTables {
  private tables: Map<string, { bytes: number; idleRounds: number }> | undefined;
  private nextRoundMs = 0;

  constructor(private readonly folder: string) {}

  /** Starts a round in the background if one is due. */
  step(): void {
    if (process.platform !== 'linux' || performance.now() < this.nextRoundMs) return;
    this.nextRoundMs = Infinity;
    void this.sync().then(() => (this.nextRoundMs = performance.now() + ROUND_MS));
  }

  /** Returns the names of the synced files. The first round only lists the existing ones. Never rejects. */
  async sync(): Promise<readonly string[]> {
    const names = (await readdir(this.folder).catch(() => [])).filter((name) => ROCKS_DATA_FILE.test(name));
    const before = this.tables;
    const idleRounds = before ? 0 : IDLE_ROUNDS;
    this.tables = new Map(names.map((name) => [name, before?.get(name) ?? { bytes: 0, idleRounds }]));
    const synced: string[] = [];
    for (const [name, table] of this.tables) {
      if (table.idleRounds++ >= IDLE_ROUNDS) continue;
      const bytes = await syncBeyond(join(this.folder, name), table.bytes).catch(() => 0);
      if (bytes <= table.bytes) continue;
      this.tables.set(name, { bytes, idleRounds: 0 });
      synced.push(name);
    }
    return synced;
  }
}

/** Syncs a file if it is larger than `syncedBytes`, and returns its size. */
async function syncBeyond(path: string, syncedBytes: number): Promise<number> {
  const file = await open(path);
  try {
    const { size } = await file.stat();
    if (size > syncedBytes) await file.datasync();
    return size;
  } finally {
    await file.close();
  }
}
