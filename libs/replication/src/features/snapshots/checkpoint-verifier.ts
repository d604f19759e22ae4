import { type GroupId, StateError } from '#contracts';
import type { Digest } from '#state-machine';
import type { Jobs } from '../../jobs/jobs';
import type { Pace } from '../../jobs/pace';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import type { Clock } from '../../ports';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { SnapshotObserver } from './named-snapshots';
import { pauseAfterPiece } from './piece-pace';
import { awaitsDigest, isUnproven } from './snapshot-gaps';
import { kindOf } from './snapshot-retention';

export interface CheckpointVerifierOptions {
  readonly archive: SnapshotArchive;
  readonly clock: Clock;
  readonly jobs: Jobs;
  readonly digest: Digest;
  readonly hasBackup: boolean;
  readonly observer: Pick<SnapshotObserver, 'corrupt'>;
  readonly onVerified: (record: SnapshotRecord, part: SnapshotPart) => void;
}

const CHECK_MS = 50;
const RETRY_MS = 30_000;
/**
 * For the pieces for which no log, backup or operator waits. Work that waits for the disk at each step, such as an erasure,
 * would otherwise also wait for a piece each time.
 */
const UNHURRIED: Pace = { factor: 9, longestMs: 500 };

export const corruptPart = (snapshotId: string, group: GroupId): Error =>
  new Error(`group ${group} of the snapshot ${snapshotId} is corrupt, and can't be restored`);

/**
 * Reads each new checkpoint once, which verifies its files and gives it its digest. The newest snapshot comes first. The
 * manifest shows the remaining work, so it continues after a restart.
 */
export class CheckpointVerifier {
  /** The snapshot that is being read. */
  snapshotId: string | undefined;
  readonly job: ScheduledJob;
  /** The number of requests that wait for a digest. */
  private waiting = 0;
  private progressMs = 0;

  constructor(private readonly options: CheckpointVerifierOptions) {
    const next = (): SnapshotRecord | undefined =>
      options.archive.records().findLast(({ parts }) => parts.some(awaitsDigest));
    this.job = options.jobs.add({
      name: 'snapshot_verification',
      isDue: () => next() !== undefined,
      work: async (pass) => {
        const record = next();
        if (record !== undefined)
          await this.verify(pass, record).finally(() => (this.snapshotId = undefined));
      },
      retryMs: RETRY_MS,
      delaysStop: true,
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
      if (this.job.isStopped || clock.monotonicMs() >= Math.max(sinceMs, this.progressMs) + timeoutMs)
        throw new StateError('timeout', `The snapshot ${snapshotId} was stored, but has no digests yet.`);
      this.job.tick();
      this.waiting++;
      await new Promise<void>((resolve) => clock.after(CHECK_MS, resolve));
      this.waiting--;
    }
  }

  private async verify(pass: Pass, record: SnapshotRecord): Promise<void> {
    const { archive, clock, digest, hasBackup, observer, onVerified } = this.options;
    const { snapshotId } = record;
    this.snapshotId = snapshotId;
    const isAwaited = isUnproven(record) || hasBackup || kindOf(record) === 'snap';
    for (const part of record.parts.filter(awaitsDigest)) {
      pass.progress = `group ${part.group} of ${snapshotId}`;
      let startMs = Infinity;
      await archive.read(snapshotId, part, digest, async () => {
        const endMs = clock.monotonicMs();
        this.progressMs = endMs;
        if (isAwaited || this.waiting > 0) await pauseAfterPiece(clock, startMs, endMs);
        else await pass.rest(startMs, UNHURRIED);
        pass.throwIfCancelled();
        startMs = clock.monotonicMs();
      });
      const read = archive.current(snapshotId, part);
      if (read?.isCorrupt) observer.corrupt(corruptPart(snapshotId, part.group));
      else if (read !== undefined) onVerified(record, read);
    }
  }
}
