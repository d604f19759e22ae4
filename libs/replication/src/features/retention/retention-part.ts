import { META_GROUP, NO_MEMBER } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ReplicaJobs } from '../../group/replica-jobs';
import type { Reviews } from '../reviews/reviews';
import { GroupRetention } from './group-retention';
import { HistoryTrimming } from './history-trimming';
import { LogTrimming, type LogTrimmingOptions, type LogTuning } from './log-trimming';
import { Retention } from './retention';
import { RetentionLimits } from './retention-limits';

export interface RetentionSettings extends LogTuning, Pick<LogTrimmingOptions, 'backups'> {
  readonly housekeepingMs: number;
  readonly historyRetentionMs: number;
  readonly historyRetentionCommits: number;
  readonly historyRetentionBytes: number;
}

/** Removes expired objects, old history, and the log entries that are no longer needed. */
export function retentionPart(
  context: NodeContext,
  settings: RetentionSettings,
  trimmableTo: LogTrimmingOptions['trimmableTo'],
  reviews: Reviews,
): NodePart {
  const { clock, directory, driver, writer } = context;
  const { historyRetentionMs, historyRetentionCommits, historyRetentionBytes } = settings;
  const limits = new RetentionLimits(directory, {
    retentionMs: historyRetentionMs,
    retentionCommits: historyRetentionCommits,
  });
  const groupRetentionOf = reviews.register(
    (replica, reviewAgain) => new GroupRetention({ clock, writer, limits, replica, reviewAgain }),
  );
  const trims = new ReplicaJobs(context, async (replica) => groupRetentionOf(replica)?.trimDue());
  // A node that is cut off from the meta group would miss a longer retention.
  const followsSettings = (): boolean => (driver.get(META_GROUP)?.leader ?? NO_MEMBER) !== NO_MEMBER;
  const retention = new Retention({
    ...context,
    trimming: new HistoryTrimming(directory, historyRetentionBytes, () => writer.refreshed(), reviews),
    intervalMs: settings.housekeepingMs,
    retentionOf: (replica) => (followsSettings() ? groupRetentionOf(replica)?.longest : undefined),
  });
  const logTrimming = new LogTrimming({ ...settings, ...context, trimmableTo });
  return {
    tick: () => {
      trims.tick();
      retention.tick();
      logTrimming.tick();
    },
    stop: () => {
      trims.stop();
      retention.stop();
      logTrimming.stop();
    },
  };
}
