// A run whose worker has died stays `running` until the next claim, which may never come. Its timeline shows the end of
// that attempt, and the wait for another worker, from the expiry of the lease on.
import { decodeUtf8 } from '#codec';
import { RUN_IDS } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { Rules } from '../rows/rules-row';
import { readStoredTimeline, storeTimeline, timelineKey } from '../rows/timeline-rows';
import type { ExpiryKey } from '../store/keys';
import { firstOfQueue } from './free-queues';
import { readLimitClock, stopLimitClock } from '../rows/limit-clock';
import { NO_WORKER, TimelineMarks } from './timeline-marks';

export function recordExpiredLease({ rows, rulesVersion }: BatchState, lease: ExpiryKey): void {
  const { ns, expiresAtMs } = lease;
  const queueId = decodeUtf8(lease.id);
  if (rulesVersion < Rules.runErrors || !queueId.startsWith(RUN_IDS.queue)) return;
  const id = firstOfQueue(rows, ns, queueId);
  if (id === undefined) return;
  const key = timelineKey(ns, id);
  const stored = readStoredTimeline(rows, key);
  if (stored?.head.phase.kind !== 'attempt') return;
  const timeline = new TimelineMarks(stored.head, readLimitClock(rows, ns));
  timeline.enter(NO_WORKER, expiresAtMs, 'the worker died or lost its lease');
  storeTimeline(rows, key, stored, timeline);
  stopLimitClock(rows, ns, expiresAtMs);
}
