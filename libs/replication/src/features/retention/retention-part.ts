import { META_GROUP, NO_MEMBER } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ledReplicas } from '../../jobs/subjects';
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
  context.jobs.add({
    name: 'namespace_retention',
    ...ledReplicas(driver),
    work: async (_, replica) => groupRetentionOf(replica)?.trimDue(),
    freesSpace: true,
  });
  // A node that is cut off from the meta group would miss a longer retention.
  const followsSettings = (): boolean => (driver.get(META_GROUP)?.leader ?? NO_MEMBER) !== NO_MEMBER;
  const retention = new Retention({
    ...context,
    trimming: new HistoryTrimming(directory, historyRetentionBytes, () => writer.refreshed(), reviews),
    intervalMs: settings.housekeepingMs,
    retentionOf: (replica) => (followsSettings() ? groupRetentionOf(replica)?.longest : undefined),
  });
  new LogTrimming({ ...settings, ...context, trimmableTo });
  return { tick: () => retention.closeUnusedAlarms(), stop: () => retention.closeUnusedAlarms() };
}
