// A message is a queued run that an earlier run of its thread may take; see docs/adr/0285-messages-and-triggers.md.
// `receive` has two steps: a sleep that a message ends, and a take. Only the take changes a message.
import { utf8Length } from '#codec';
import { LIMITS, type Tags, type Take, WAKE_TAGS } from '#contracts';
import { jsonOfFields } from '../json/json-members';
import { closeEvents, reopenEvents } from './events';
import { storedTake, storeOutcome, storeTake } from './results';
import { withOutcome } from './stays';
import { isEntry, type StoredRun, untilMs } from './stored-run';
import type { ThreadQueues } from './successors';
import { after } from './transitions';
import { woken } from './waits';

/** The part of `Threads` that is needed here. That class imports this file. */
interface Threads extends ThreadQueues {
  readonly timelines: { noteTake(id: string, name: string): void };
  tagsOf(id: string): Tags | undefined;
}

/** The outcome of a sleep that has received no message in its time. */
export const NO_MESSAGE = '{"messages":false}';

/** The work of examining one run of a queue. */
const CANDIDATE_BYTES = 256;

/** Yields the runs among `ids` that a run may take, with their topics. It reads only tags. */
function* openMessages(
  threads: Threads,
  taker: StoredRun,
  ids: readonly string[],
): Generator<{ readonly id: string; readonly topic: string | undefined }> {
  for (const id of ids) {
    threads.commit.state.spend(CANDIDATE_BYTES);
    const tags = threads.tagsOf(id) ?? {};
    const isForTaker = tags['thread'] === taker.thread && tags['agent'] === taker.name('agent');
    if (isForTaker && tags[WAKE_TAGS.message] === 'open') yield { id, topic: tags[WAKE_TAGS.topic] };
  }
}

/** Ends the sleeps of a run that wait for one of these runs of its queue, and returns the run. */
export function announceMessages(threads: Threads, run: StoredRun, ids: readonly string[]): StoredRun {
  const { commit } = threads;
  if (!run.hasErrorRules || run.isFinished || !run.sleeps.some(({ receives }) => receives)) return run;
  const topics = new Set(Array.from(openMessages(threads, run, ids), ({ topic }) => topic));
  const ended = new Set(run.sleeps.filter(({ receives, topic }) => receives && topics.has(topic)));
  if (ended.size === 0) return run;
  for (const sleep of ended) {
    const leftMs = Math.max(0, untilMs(sleep) - commit.tsMs);
    const value = { messages: true, left_seconds: leftMs === Infinity ? null : leftMs / 1_000 };
    storeOutcome(commit, run, { type: 'sleep', name: sleep.id }, JSON.stringify(value));
  }
  const sleeps = run.sleeps.filter((sleep) => !ended.has(sleep));
  return threads.save(woken(withOutcome(run.with({ sleeps, wake_at: null }))));
}

/** Finishes the oldest messages behind a run that fit into one result, stores that result, and returns its value. */
export function takeMessages(
  threads: Threads,
  run: StoredRun,
  { name, topic }: Take,
  limitBytes: number,
): string {
  const { commit } = threads;
  const stored = storedTake(commit, run.key, name);
  if (stored !== undefined) return stored;
  const { ids } = threads.queue(run.thread);
  const taken = new Map<string, string>();
  let bytes = '[]'.length;
  // The handler of a stopped run may never get the response.
  for (const candidate of openMessages(threads, run, run.isStopping ? [] : ids)) {
    const message = candidate.topic === topic ? threads.run(candidate.id) : undefined;
    if (!message?.isOpenMessage) continue;
    const json = messageJson(message);
    bytes += utf8Length(json) + ','.length;
    if (taken.size > 0 && bytes > limitBytes) break;
    taken.set(message.id, json);
    closeEvents(commit, threads.save(after(message, 'take', { taken_by: run.id })));
    if (taken.size === LIMITS.takenMessages) break;
  }
  const messagesJson = `[${[...taken.values()].join(',')}]`;
  storeTake(commit, run, name, messagesJson);
  if (taken.size > 0) threads.timelines.noteTake(run.id, name);
  const isFirstUse = run.value('wakes') !== true;
  if (isFirstUse) threads.save(run.with({ wakes: true, later_worker: true }));
  if (isFirstUse || taken.size > 0) threads.setQueue(run.thread, { ids: ids.filter((id) => !taken.has(id)) });
  return messagesJson;
}

/** Queues the messages of these takes again, directly behind their taker. A deleted or erased message stays away. */
export function giveBack(threads: Threads, taker: StoredRun, takes: readonly string[]): void {
  const { commit } = threads;
  const ids: string[] = [];
  for (const name of takes) {
    const taken: unknown = JSON.parse(storedTake(commit, taker.key, name) ?? '[]');
    for (const { id } of Array.isArray(taken) ? taken.filter(isEntry).slice(0, LIMITS.takenMessages) : []) {
      const message = threads.run(id);
      if (message?.status !== 'done' || message.thread !== taker.thread || !message.name('taken_by'))
        continue;
      reopenEvents(commit, threads.save(after(message.without('taken_by'), 'give_back')).events);
      ids.push(id);
    }
  }
  const others = threads.queue(taker.thread).ids;
  threads.setQueue(taker.thread, { ids: [...new Set([taker.id, ...ids, ...others])] });
}

function messageJson(message: StoredRun): string {
  return jsonOfFields([
    ['id', JSON.stringify(message.id)],
    ['input', message.fields.get('input') ?? 'null'],
    ['metadata', message.fields.get('metadata') ?? 'null'],
    ['by', JSON.stringify(message.text('by'))],
  ]);
}
