import type { RocksDatabase } from '@harperfast/rocksdb-js';

const CHECK_MS = 2_000;
/** Fewer deleted rows take too little space to be worth a compaction. */
const MIN_DELETIONS = 20_000;
/** A removal is still in progress if the deletions grow by more than this share between two checks. */
const QUIET_GROWTH = 0.001;
/** The compaction cannot be cancelled, and closing waits for it. This size takes seconds. */
const MAX_BYTES = 1024 ** 3;

/**
 * Frees the disk space of a state whose rows were mostly deleted, for example when its history has ended. RocksDB
 * compacts only after further writes, so an idle node would keep these rows indefinitely.
 */
export class DeletionCompaction {
  private readonly timer: NodeJS.Timeout;
  private running: Promise<unknown> | undefined;
  private deletions = 0;
  /** The deletions at the last attempt. They remain if it fails, or if an open read needs the rows. */
  private attempted = 0;

  constructor(private readonly database: RocksDatabase) {
    this.timer = setInterval(() => {
      // Nothing depends on this work, and reads and writes report the errors of the database.
      this.running ??= this.check()
        .catch(() => undefined)
        .finally(() => (this.running = undefined));
    }, CHECK_MS).unref();
  }

  async stop(): Promise<void> {
    clearInterval(this.timer);
    await this.running;
  }

  private async check(): Promise<void> {
    if (this.property('total-sst-files-size') + this.property('total-blob-file-size') > MAX_BYTES) return;
    const tables = this.database.getDBProperty('rocksdb.aggregated-table-properties') ?? '';
    const inTables = (name: string): number => Number(new RegExp(`# ${name}=(\\d+)`).exec(tables)?.[1] ?? 0);
    const deletions = inTables('deletions') + this.property('num-deletes-active-mem-table');
    const puts = inTables('entries') + this.property('num-entries-active-mem-table') - deletions;
    const isQuiet = Math.abs(deletions - this.deletions) <= deletions * QUIET_GROWTH;
    this.deletions = deletions;
    this.attempted = Math.min(this.attempted, deletions);
    if (!isQuiet || deletions - this.attempted < MIN_DELETIONS || deletions < puts / 2) return;
    this.attempted = deletions;
    await this.database.flush();
    await this.database.compact({ bottommost: true });
  }

  private property(name: string): number {
    return this.database.getDBIntProperty(`rocksdb.${name}`) ?? 0;
  }
}
