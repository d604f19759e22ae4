import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Reviews } from '../reviews/reviews';
import { HistoryTrimming } from './history-trimming';
import { LogTrimming, type LogTrimmingOptions, type LogTuning } from './log-trimming';
import { Retention } from './retention';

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
  const { directory, writer } = context;
  const { historyRetentionMs, historyRetentionCommits, historyRetentionBytes } = settings;
  const retention = new Retention({
    ...context,
    trimming: new HistoryTrimming(directory, historyRetentionBytes, () => writer.refreshed(), reviews),
    intervalMs: settings.housekeepingMs,
    retentionOf: (group) => {
      const { seconds, commits } = directory.groups.get(group)?.retention ?? {};
      const retentionMs = seconds === undefined ? historyRetentionMs : seconds * 1_000;
      return { retentionMs, retentionCommits: commits ?? historyRetentionCommits };
    },
  });
  const logTrimming = new LogTrimming({ ...settings, ...context, trimmableTo });
  return {
    tick: () => {
      retention.tick();
      logTrimming.tick();
    },
    stop: () => {
      retention.stop();
      logTrimming.stop();
    },
  };
}
