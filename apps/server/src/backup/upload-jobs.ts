import type { Pass } from '#replication';
import type { HistoryGate } from './history-gate';
import type { BackupContext, Uploader } from './uploader';

export interface UploadJobsOptions extends Pick<BackupContext, 'config' | 'engine' | 'signal' | 'failed'> {
  readonly gate: HistoryGate | undefined;
}

/** Until its first round, a node doesn't know whether its backup is current, and would soon copy its states into a snapshot. */
const FIRST_ROUND_MS = 60_000;

/**
 * Runs a round in each interval. The work that follows a round has jobs of its own, so that it delays nothing before it: a
 * large base takes longer than an interval, and the rules for other histories can take hours.
 */
export function addUploadJobs(
  { config, engine, gate, signal, failed }: UploadJobsOptions,
  round: (pass: Pass) => Promise<Uploader | undefined>,
): void {
  const { jobs } = engine;
  const intervalMs = config.backupIntervalSeconds * 1_000;
  // All nodes and shards upload at the same times, so that the backups of their groups end at the same moment.
  const untilNextMs = (): number => intervalMs - (engine.time.nowMs() % intervalMs);
  const afterRounds = {
    isOnRequest: true,
    holds: (uploader: Uploader) => !signal.aborted && uploader === gate?.current,
  } as const;
  const retention = jobs.add({
    name: 'backup_retention',
    ...afterRounds,
    work: (pass, uploader) => uploader.tendAbandoned().catch((error: unknown) => failed(error, pass)),
  });
  const bases = jobs.add({
    name: 'backup_bases',
    ...afterRounds,
    work: (pass, uploader) =>
      uploader.maintain(pass, () => retention.wake(uploader)).catch((error: unknown) => failed(error, pass)),
  });
  const rounds = jobs.add({
    name: 'backup',
    isOnRequest: true,
    holds: () => !signal.aborted,
    work: async (pass) => {
      const uploader = await round(pass).catch((error: unknown) => failed(error, pass));
      rounds.startIn(untilNextMs());
      if (uploader) bases.wake(uploader);
    },
  });
  rounds.startIn(Math.min(untilNextMs(), FIRST_ROUND_MS));
}
