import { type GroupId, StateError } from '#contracts';
import type { Digest } from '#state-machine';
import type { Clock } from '../../ports';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { SnapshotObserver } from './named-snapshots';
import { pauseAfterPiece } from './piece-pace';
import { awaitsDigest, isUnproven } from './snapshot-gaps';
import { kindOf } from './snapshot-retention';

export interface CheckpointVerifierOptions {
  readonly archive: SnapshotArchive;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly hasBackup: boolean;
  readonly observer: Pick<SnapshotObserver, 'corrupt' | 'warning'>;
  readonly onVerified: (record: SnapshotRecord, part: SnapshotPart) => void;
}

const CHECK_MS = 50;
const RETRY_MS = 30_000;
/** The pause after a piece for which no log, backup or operator waits, as a multiple of the piece's duration. */
const UNHURRIED_PAUSE = 9;
const LONGEST_PAUSE_MS = 500;

export const corruptPart = (snapshotId: string, group: GroupId): Error =>
  new Error(`group ${group} of the snapshot ${snapshotId} is corrupt, and can't be restored`);

/**
 * Reads each new checkpoint once, which verifies its files and gives it its digest. The newest snapshot comes first. The
 * manifest shows the remaining work, so it continues after a restart.
 */
export class CheckpointVerifier {
  /** The snapshot that is being read. */
  snapshotId: string | undefined;
  private run: Promise<void> | undefined;
  private notBeforeMs = 0;
  private isStopped = false;
  /** The number of requests that wait for a digest. */
  private waiting = 0;
  private progressMs = 0;

  constructor(private readonly options: CheckpointVerifierOptions) {}

  /** Starts the due work, unless some is under way. */
  tick(): void {
    const { archive, clock, observer } = this.options;
    if (this.run !== undefined || this.isStopped || clock.monotonicMs() < this.notBeforeMs) return;
    const record = archive.records().findLast(({ parts }) => parts.some(awaitsDigest));
    if (record === undefined) return;
    this.snapshotId = record.snapshotId;
    this.run = this.verify(record)
      .catch((error: unknown) => {
        this.notBeforeMs = clock.monotonicMs() + RETRY_MS;
        if (!this.isStopped)
          observer.warning('the verification of a snapshot failed; retrying', error as Error);
      })
      .finally(() => {
        this.run = undefined;
        this.snapshotId = undefined;
      });
  }

  /**
   * Resolves once the checkpoints of a snapshot have been read or deleted. Rejects after `timeoutMs` without progress.
   */
  async verified(snapshotId: string, timeoutMs: number): Promise<void> {
    const { archive, clock } = this.options;
    const sinceMs = clock.monotonicMs();
    for (;;) {
      const { parts = [] } = archive.records().find((record) => record.snapshotId === snapshotId) ?? {};
      if (!parts.some(awaitsDigest)) return;
      if (this.isStopped || clock.monotonicMs() >= Math.max(sinceMs, this.progressMs) + timeoutMs)
        throw new StateError('timeout', `The snapshot ${snapshotId} was stored, but has no digests yet.`);
      this.tick();
      this.waiting++;
      await new Promise<void>((resolve) => clock.after(CHECK_MS, resolve));
      this.waiting--;
    }
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.run;
  }

  /** Work that waits for the disk at each step, such as an erasure, would otherwise also wait for a piece each time. */
  private rest(pieceMs: number): Promise<void> {
    const pauseMs = Math.min(Math.max(0, pieceMs * UNHURRIED_PAUSE), LONGEST_PAUSE_MS);
    return new Promise((resolve) => this.options.clock.after(Math.ceil(pauseMs), resolve));
  }

  private async verify(record: SnapshotRecord): Promise<void> {
    const { archive, clock, digest, hasBackup, observer, onVerified } = this.options;
    const { snapshotId } = record;
    const isAwaited = isUnproven(record) || hasBackup || kindOf(record) === 'snap';
    for (const part of record.parts.filter(awaitsDigest)) {
      let startMs = Infinity;
      await archive.read(snapshotId, part, digest, async () => {
        const endMs = clock.monotonicMs();
        this.progressMs = endMs;
        if (isAwaited || this.waiting > 0) await pauseAfterPiece(clock, startMs, endMs);
        else await this.rest(endMs - startMs);
        if (this.isStopped) throw new Error('the node is stopping');
        startMs = clock.monotonicMs();
      });
      const read = archive.current(snapshotId, part);
      if (read?.isCorrupt) observer.corrupt(corruptPart(snapshotId, part.group));
      else if (read !== undefined) onVerified(record, read);
    }
  }
}
