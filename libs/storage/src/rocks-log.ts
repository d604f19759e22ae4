/** A batch with this many rows shows that a state is under heavy load. */
const HEAVY_ROWS = 700;

/**
 * Decides whether the writes of a state pass through RocksDB's own log. That log only shortens the start after a crash,
 * because the Raft log has every write until a flush. Under heavy load, it would cost a sixth of the time in RocksDB, and
 * write each row to the disk once more.
 *
 * Invariant: after a write has skipped the log, all later ones skip it too, until the table files contain them all.
 * Otherwise a crash could keep a write and lose an earlier one.
 */
export class RocksLog {
  private skips = false;
  private writes = 0;

  get isSkipped(): boolean {
    return this.skips;
  }

  /** Must be called before each write. Returns whether that write skips the log. */
  skipsWrite(batchRows = 0): boolean {
    this.writes++;
    return (this.skips ||= batchRows >= HEAVY_ROWS);
  }

  /** Resumes the log after `writeTables`, unless another write has begun by then. No write may be running at the call. */
  async resumeAfter(writeTables: () => Promise<void>): Promise<void> {
    const { writes } = this;
    await writeTables();
    if (this.writes === writes) this.skips = false;
  }
}
