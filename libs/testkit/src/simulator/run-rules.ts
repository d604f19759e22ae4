// The invariant of runs: each unfinished run continues correctly or ends with a reason, and its thread moves on.
import { RUN_IDS, RUN_TYPES, UNFINISHED_STATUSES } from '#contracts';
import { SimulationFailure } from './failure';

/** A step of the script that is a run's input. */
export type Step = readonly [
  'emit' | 'once' | 'ask' | 'sleep' | 'child' | 'receive' | 'take',
  name: string,
  topic?: string,
];

export interface RunFiring {
  readonly id: string;
  readonly due_at?: string;
  readonly missed?: number;
  readonly object_id?: string;
  readonly commit_seq?: number;
}

export interface RunBody {
  readonly id: string;
  readonly thread: string;
  readonly key: string;
  readonly status: string;
  readonly input: readonly Step[];
  readonly output?: Readonly<Record<string, unknown>>;
  readonly error?: string | null;
  readonly restart: boolean;
  readonly questions: readonly { readonly id: string }[];
  readonly answers: readonly { readonly id: string }[];
  readonly unanswered?: readonly { readonly id: string }[];
  readonly last_wait?: { readonly offset: number; readonly place: string };
  readonly stay?: { readonly listener?: string; readonly replay?: boolean };
  readonly root?: string;
  readonly paused?: boolean;
  readonly start_at?: string;
  readonly attempts: number;
  readonly sleeps?: readonly { readonly receives?: true; readonly topic?: string }[];
  readonly topic?: string;
  readonly taken_by?: string;
  readonly trigger?: RunFiring;
}

export interface RunObject {
  readonly id: string;
  readonly type: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly body: unknown;
  readonly commit_seq: number;
}

export interface RunEvent {
  readonly type: string;
  readonly data: unknown;
}

export const isUnfinished = ({ status }: RunBody): boolean =>
  UNFINISHED_STATUSES.some((one) => one === status);

export function runsIn(objects: readonly RunObject[]): readonly RunBody[] {
  return objects.flatMap(({ type, body }) => (type === RUN_TYPES.run ? (body as RunBody) : []));
}

/** Returns the ids in the result of a take. */
export function idsOfMessages(messages: unknown): readonly string[] {
  return (messages as readonly { readonly id: string }[]).map(({ id }) => id);
}

/** Checks the objects of a namespace at one position. */
export function checkQueues(ns: string, objects: readonly RunObject[]): void {
  const queues = objects.filter(({ id }) => id.startsWith(RUN_IDS.queue));
  const idsOf = ({ body }: RunObject): readonly string[] =>
    (body as { readonly runs: readonly string[] }).runs;
  const runs = runsIn(objects);
  for (const { id, thread, status } of runs.filter((run) => isUnfinished(run) && run.start_at === undefined))
    if (!queues.some((queue) => queue.tags['thread'] === thread && idsOf(queue).includes(id)))
      throw new SimulationFailure(`run ${id} of ${ns} is ${status}, but not in its queue`);
  for (const queue of queues) {
    const first = runs.find(({ id }) => id === idsOf(queue)[0]);
    if (queue.tags['state'] !== 'ready' && first?.status !== 'waiting' && first?.paused !== true)
      throw new SimulationFailure(`${queue.id} of ${ns} waits, but its first run doesn't`);
    if (queue.tags['state'] !== 'ready' && (first?.stay?.listener ?? first?.stay?.replay))
      throw new SimulationFailure(`${queue.id} of ${ns} waits, but its first run was not suspended`);
  }
}

/** A run that is done has the output of one pass through its script, and the results that were acknowledged. */
export function checkFinished(
  ns: string,
  run: RunBody,
  events: readonly RunEvent[],
  acknowledged: ReadonlyMap<string, unknown>,
): void {
  const name = `run ${run.id} of ${ns}`;
  if (run.status === 'failed' && !run.error)
    throw new SimulationFailure(`${name} has failed without a reason`);
  if (run.stay) throw new SimulationFailure(`${name} has finished, but still has a stay`);
  if (run.status !== 'done') return;
  let output: { readonly offset: number; readonly data: unknown }[] = [];
  for (const [at, { type, data }] of events.entries()) {
    if (type === 'output') output.push({ offset: at + 1, data });
    if (type === 'restart')
      output = output.filter(({ offset }) => offset <= (data as { readonly offset: number }).offset);
  }
  const expected = run.input.flatMap(([kind, text]) => (kind === 'emit' ? text : []));
  if (output.map(({ data }) => data).join() !== expected.join())
    throw new SimulationFailure(
      `${name} should have emitted ${expected.join()}, but has ${JSON.stringify(events)}`,
    );
  for (const [effect, value] of acknowledged)
    if (run.output?.[effect] !== value)
      throw new SimulationFailure(`${name} has repeated the stored effect ${effect}`);
}
