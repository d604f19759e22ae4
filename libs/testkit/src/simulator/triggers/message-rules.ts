// The invariant of messages: each is taken once, or runs once, and none waits behind a run that is waiting for it.
import { RUN_IDS, WAKE_TAGS } from '#contracts';
import { SimulationFailure } from '../failure';
import { idsOfMessages, isUnfinished, type RunBody, type RunObject, runsIn } from '../run-rules';

interface ResultBody {
  readonly name: string;
  readonly value: unknown;
}

function fail(ns: string, id: string, what: string): never {
  throw new SimulationFailure(`message ${id} of ${ns} ${what}`);
}

/** Checks the objects of a namespace at one position. `started` has the runs whose handlers were called. */
export function checkMessages(ns: string, objects: readonly RunObject[], started: ReadonlySet<string>): void {
  const runs = new Map(runsIn(objects).map((run) => [run.id, run]));
  const taken = new Set<string>();
  for (const taker of runs.values())
    for (const [kind, name, topic] of taker.input)
      for (const id of kind === 'take' ? takenIn(objects, taker, name) : []) {
        const message = runs.get(id);
        if (taken.has(id)) fail(ns, id, 'was taken twice');
        taken.add(id);
        if (message?.status !== 'done' || message.taken_by !== taker.id)
          fail(
            ns,
            id,
            `was taken by ${taker.id}, but is ${message?.status} with taken_by ${message?.taken_by}`,
          );
        if (message.thread !== taker.thread || message.topic !== topic)
          fail(ns, id, `was taken by ${taker.id}, for another thread or topic`);
      }
  for (const { id, taken_by: taker } of runs.values()) {
    if (taker === undefined) continue;
    if (started.has(id)) fail(ns, id, 'was taken, and has also run');
    // A stopped run has neither results nor an output.
    if (!taken.has(id) && runs.get(taker)?.status !== 'stopped')
      fail(ns, id, `has not reached its taker ${taker}`);
  }
  checkWaits(ns, objects);
}

/** Returns the messages of one take. The end of a run deletes its results, so its output repeats them. */
function takenIn(objects: readonly RunObject[], { key, output }: RunBody, name: string): readonly string[] {
  if (output) return (output[name] as string).split(',').filter(Boolean);
  const results = objects.filter(({ id }) => id.startsWith(RUN_IDS.result + key));
  const take = results.map(({ body }) => body as ResultBody).find((result) => result.name === name);
  return take ? idsOfMessages(take.value) : [];
}

function checkWaits(ns: string, objects: readonly RunObject[]): void {
  const open = runsIn(objects.filter(({ tags }) => tags[WAKE_TAGS.message] === 'open'));
  for (const { id, thread, sleeps = [] } of runsIn(objects).filter(isUnfinished))
    for (const { receives, topic } of sleeps) {
      const message = open.find((run) => run.id !== id && run.thread === thread && run.topic === topic);
      if (receives && message) fail(ns, message.id, `has not ended the wait of ${id}`);
    }
}

/** Checks a namespace whose runs have all finished. Only a rewind may have stopped one. */
export function checkEnds(
  ns: string,
  runs: readonly RunBody[],
  { acknowledged, started }: Record<'acknowledged' | 'started', ReadonlySet<string>>,
): void {
  for (const { id, status, error } of runs)
    if (status !== 'done' && !error?.includes('rewound'))
      throw new SimulationFailure(`run ${id} of ${ns} is ${status}: ${error}`);
  for (const id of acknowledged) {
    const message = runs.find((run) => run.id === id);
    if (!message) fail(ns, id, 'was acknowledged, but is lost');
    if (message.status === 'done' && message.taken_by === undefined && !started.has(id))
      fail(ns, id, 'is done, but was not taken and has not run');
  }
}
