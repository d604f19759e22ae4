// Reads the timeline of a run: its marks become items, and the other runs that they refer to add their part.
import { decodeUtf8, encodeUtf8 } from '#codec';
import {
  LIMITS,
  type ReadOutcome,
  RUN_IDS,
  type RunTimelineRequest,
  timelineError,
  type TimelineItem,
  WAKE_TAGS,
} from '#contracts';
import { readVersion } from '../query/matches';
import { readApplied } from '../rows/counters';
import { readLabels } from '../rows/head-row';
import { heldLease } from '../rows/lease-row';
import { readNamespace } from '../rows/namespaces';
import { type Mark, readMarks, readStoredTimeline, timelineKey } from '../rows/timeline-rows';
import { prefixRange, tagKey } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { countAbandoned, countRunning, firstOfQueue, headOf } from './free-queues';
import { readLimitClock } from '../rows/limit-clock';
import { StoredRun } from './stored-run';
import { TimelineItems } from './timeline-items';
import { createdMsOf, phaseOf, TimelineMarks } from './timeline-marks';

/** The taken messages that one read looks for. */
const LINKED_MESSAGES = 4_096;

export function readRunTimeline(reader: StateReader, request: RunTimelineRequest): ReadOutcome {
  const ns = readNamespace(reader, request.ns)?.number;
  if (ns === undefined) return { kind: 'absent' };
  const nowMs = readApplied(reader).lastTsMs;
  const version = headOf(reader, ns, RUN_IDS.run + request.id);
  const run = version?.isLive(nowMs) ? StoredRun.parse(readVersion(reader, ns, version).json) : undefined;
  if (!version || !run) return { kind: 'absent' };

  const key = timelineKey(ns, run.id);
  const stored = readStoredTimeline(reader, key);
  const clock = readLimitClock(reader, ns);
  const timeline = stored
    ? new TimelineMarks(stored.head, clock)
    : TimelineMarks.from(createdMsOf(run, version), clock);
  if (timeline.head.seq !== version.commitSeq) {
    const queueId = RUN_IDS.queue + run.thread;
    const phase = phaseOf(run, {
      isFirstOfThread: () => firstOfQueue(reader, ns, queueId) === run.id,
      hasWorker: () => heldLease(reader, ns, encodeUtf8(queueId), nowMs) !== undefined,
    });
    timeline.catchUp(run, version, phase);
  }

  const items = new TimelineItems(run, takenMessages(reader, ns, run.id));
  for (const mark of stored ? readMarks(reader, key, stored) : []) items.add(mark);
  for (const mark of timeline.marks) items.add(mark);
  const parts = timeline.openParts(nowMs);
  for (const part of parts.slice(0, -1)) if (part.endMs > part.startMs) items.add(part);
  const open = parts.at(-1);
  if (open) items.addOpen(withCurrentReason(reader, ns, open, request.maxRunning));
  return { kind: 'runTimeline', items: withErrorsOfChildren(reader, ns, items.inOrder()) };
}

/** The limit clock learns of a changed setting only with the next claim. */
function withCurrentReason(reader: StateReader, ns: number, part: Mark, maxRunning = Infinity): Mark {
  if (part.kind !== 'no_worker' && part.kind !== 'limit') return part;
  const free = maxRunning - countRunning(reader, ns);
  return { ...part, kind: free <= 0 && free + countAbandoned(reader, ns) <= 0 ? 'limit' : 'no_worker' };
}

/** Returns the ids of the messages that a run has taken, oldest first, by the commit position of their take. */
function takenMessages(reader: StateReader, ns: number, taker: string): ReadonlyMap<string, string[]> {
  const prefix = tagKey(ns, encodeUtf8(WAKE_TAGS.takenBy), encodeUtf8(taker), encodeUtf8(RUN_IDS.run));
  const messages = [...reader.scan({ ...prefixRange(prefix), limit: LINKED_MESSAGES })].flatMap(([key]) => {
    const id = decodeUtf8(key, prefix.length);
    const head = headOf(reader, ns, RUN_IDS.run + id);
    return head ? { id, head } : [];
  });
  const byTake = new Map<string, string[]>();
  for (const { id, head } of messages.sort((left, right) => left.head.createdSeq - right.head.createdSeq)) {
    const take = `${head.commitSeq}`;
    byTake.set(take, [...(byTake.get(take) ?? []), id]);
  }
  return byTake;
}

/** The error of a child stays in the child, so that it is erased with it. */
function withErrorsOfChildren(
  reader: StateReader,
  ns: number,
  items: readonly TimelineItem[],
): readonly TimelineItem[] {
  let leftBytes = LIMITS.pageBytes;
  return items.map((item) => {
    const isOver = item.run !== undefined && item.endMs !== null;
    const head = isOver ? headOf(reader, ns, RUN_IDS.run + item.run) : undefined;
    if (!head || readLabels(head.labels).tags['status'] !== 'failed') return item;
    leftBytes -= head.jsonBytes;
    const child = leftBytes >= 0 ? StoredRun.parse(readVersion(reader, ns, head).json) : undefined;
    return { ...item, error: timelineError(child?.text('error') ?? 'the child has failed') };
  });
}
