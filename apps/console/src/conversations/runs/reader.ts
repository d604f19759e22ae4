// Reads an open conversation together with the runs of its thread.
import type { Client, LeaseRecord, Namespace, RunEvent } from '#client';
import { listing, nullIfAbsent } from '../../api/reads';
import type { Session } from '../../api/session';
import type { Conversation, Decoder, Selection } from '../decoder';
import { decoderOf } from '../decoders';
import type { Part } from '../transcript';
import { outputParts } from './content';
import { storedRows } from './rows';
import { queueId, type StoredRun } from './stored-run';
import { runsOfThreads, summaryOf, threadOfKey, type ThreadRuns } from './threads';

const SHOWN_RUNS = 20;
const VERSIONS = 200;

export interface ShownRun {
  readonly run: StoredRun;
  readonly sentBy: string | undefined;
  readonly stoppedBy: string | undefined;
  /** The commit position at which it has finished. */
  readonly endSeq?: number | undefined;
  /** The output of a finished run, unless its framework has stored all of it. */
  readonly output: readonly Part[];
  /** Whether an earlier run of the thread is unfinished. */
  readonly isBehind?: boolean;
  /** The time from which a worker could claim it, in milliseconds since 1970. */
  readonly dueMs?: number;
}

export interface ConversationWithRuns extends Conversation {
  readonly runs?: readonly ShownRun[];
}

/** Returns a function like that of {@link Decoder.open}. `key` can also be that of a thread of runs. */
export function openConversation(
  session: Session,
  ns: string,
  key: string,
): (selection: Selection) => Promise<ConversationWithRuns | null> {
  const { client } = session;
  const objects = client.namespace(ns);
  const named = threadOfKey(key);
  let readStored: ReturnType<Decoder['open']> | undefined;
  let thread = named;
  let known: readonly ShownRun[] = [];
  const stored = async (selection: Selection): Promise<Conversation | null> => {
    if (!readStored) {
      const found = named === undefined ? key : (await storedRows(objects, [named]))[0]?.key;
      if (found !== undefined) readStored = (await decoderOf(found))?.open(client, ns, found);
    }
    return (await readStored?.(selection)) ?? null;
  };
  return async (selection) => {
    if (selection.step) return stored(selection);
    thread ??= (await stored(selection))?.summary.id;
    if (thread === undefined) return null;
    // The runs are read first, so that the messages include the answer of each run that is done.
    const found = (await runsOfThreads(objects, [thread], SHOWN_RUNS)).get(thread);
    const conversation = await stored(selection);
    if (!found || (!conversation && named === undefined)) return conversation;
    const details = found.runs.map(
      async (run) =>
        known.find(
          ({
            run: {
              stored: { id, commit_seq },
            },
          }) => id === run.stored.id && commit_seq === run.stored.commit_seq,
        ) ?? detailsOf(client, ns, run, !conversation),
    );
    known = await Promise.all(details);
    const dueMs = await dueMsOf(session, ns, found);
    const runs = known.map((one) =>
      one.run.body.id === found.active?.body.id
        ? { ...one, dueMs }
        : { ...one, isBehind: !one.run.isFinished },
    );
    const summary = summaryOf(found, conversation?.summary);
    return { messages: [], stored: null, ...conversation, summary, runs };
  };
}

async function detailsOf(client: Client, ns: string, run: StoredRun, isAlone: boolean): Promise<ShownRun> {
  const events: RunEvent[] = [];
  const readEvents = async (): Promise<void> => {
    for await (const event of client.runs(ns).events(run.body.id)) events.push(event);
  };
  const needsOutput = run.isFinished && run.body.attempts > 0 && (isAlone || run.body.status !== 'done');
  const [past] = await Promise.all([
    pastOf(client.namespace(ns), run),
    needsOutput && readEvents().catch(nullIfAbsent),
  ]);
  return { run, ...past, output: outputParts(events) };
}

/** A worker's write replaces the author of the object, so the authors come from its history. */
async function pastOf(
  objects: Namespace,
  { stored, isFinished }: StoredRun,
): Promise<Pick<ShownRun, 'sentBy' | 'stoppedBy' | 'endSeq'>> {
  const history = await objects.history(stored.id, { limit: VERSIONS }).all().catch(nullIfAbsent);
  const versions = (history ?? []).flatMap((one) =>
    !one.deleted && one.created_seq === stored.created_seq ? one : [],
  );
  const end = versions.findLast(({ tags }) => tags['status'] === stored.tags['status']) ?? stored;
  return {
    endSeq: isFinished ? end.commit_seq : undefined,
    sentBy: versions.find(({ commit_seq }) => commit_seq === stored.created_seq)?.by,
    stoppedBy: versions.findLast(({ tags }) => 'stopping' in tags || tags['status'] === 'stopped')?.by,
  };
}

/** Returns `undefined` while the active run waits for an answer, is paused, or has a worker. */
async function dueMsOf(
  { client, may }: Session,
  ns: string,
  { runs, active, queue }: ThreadRuns,
): Promise<number | undefined> {
  if (!active || active.state === 'waiting' || active.isPaused) return undefined;
  if (active.body.status === 'running') {
    if (!may('LEASE', ns)) return undefined;
    const prefix = queueId(active.body.thread);
    const { items } = await listing<LeaseRecord>(client, ns, 'leases', { prefix, limit: 1 });
    // A worker also releases the lease after it has changed the run.
    if (items[0]?.key === prefix) return undefined;
    const [current] = await client.namespace(ns).getMany([active.stored.id]);
    if (current?.commit_seq !== active.stored.commit_seq) return undefined;
  }
  // The run was not due before the earlier ones had ended.
  const times = [active, ...runs.filter(({ isFinished }) => isFinished)].map(({ stored }) => stored.ts);
  return Math.max(...[...times, queue?.not_before].map((ts) => (ts ? Date.parse(ts) : 0)));
}
