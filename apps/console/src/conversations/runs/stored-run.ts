// The objects of runs, which the console reads for their history and times; see sdks/runs/FORMAT.md.
import type { Run, RunAnswer, RunQuestion, StoredObject } from '#client';
import { at, listAt, textAt } from '../fields';

export const RUN = 'runs.run';
export const runId = (id: string): string => `runs/run/${id}`;
export const queueId = (thread: string): string => `runs/queue/${thread}`;

const UNFINISHED = ['queued', 'running', 'waiting'];
export const STATUSES = ['queued', 'running', 'waiting', 'done', 'stopped', 'failed'] as const;

/**
 * The status of a run for people. A `calling` run waits for its children, a `receiving` one waits for a message, and a
 * `retried` one has a successor. A `taken` one is a message that another run has received.
 */
export type RunState =
  Run['status'] | 'delayed' | 'sleeping' | 'calling' | 'receiving' | 'stopping' | 'retried' | 'taken';

type RunBody = Pick<Run, 'id' | 'thread' | 'input' | 'status' | 'attempts' | 'questions'> &
  Partial<Pick<Run, 'output' | 'error' | 'worker' | 'metadata'>> & {
    readonly format: number;
    readonly key: string;
    readonly failures: number;
    readonly answers: readonly (Omit<RunAnswer, 'by'> & Partial<RunAnswer>)[];
    readonly retention_seconds: number;
    readonly timeout_ms?: number;
  };

/** One version of a run's object. */
export interface StoredRun {
  readonly stored: StoredObject;
  readonly body: RunBody;
  readonly answers: readonly RunAnswer[];
  readonly isFinished: boolean;
  readonly isStopping: boolean;
  /** It has not joined the queue of its thread yet. */
  readonly isDelayed: boolean;
  /** It is queued, but needs no worker yet. */
  readonly isPaused: boolean;
  readonly state: RunState;
  readonly timedOut: readonly RunQuestion[];
  readonly agent: string | undefined;
  readonly parent: string | undefined;
  readonly hasChildren: boolean;
  /** The failed run that it continues, and the run that continues it. */
  readonly continues: string | undefined;
  readonly successor: string | undefined;
  readonly topic: string | undefined;
  readonly takenBy: string | undefined;
  /** The id of the trigger that has sent it. */
  readonly trigger: string | undefined;
}

/** Returns a field if it is a valid time. */
export function timeAt(value: unknown, field: string): string | undefined {
  const ts = textAt(value, field);
  return Number.isNaN(Date.parse(ts ?? '')) ? undefined : ts;
}

export function isName(name: unknown): name is string {
  const isText = typeof name === 'string' && /^[^\p{Cc}\p{Surrogate}]+$/u.test(name);
  return isText && new TextEncoder().encode(name).length <= 256;
}

/** Omits objects that are not runs, so that one of them can't hide the others. */
export function runsIn(objects: readonly (StoredObject | null)[]): StoredRun[] {
  return objects.flatMap((stored) => {
    const body = Object(stored?.body) as RunBody;
    const { format, id, thread, status, questions, answers } = body;
    if (stored?.type !== RUN || format !== 1 || ![questions, answers].every(Array.isArray)) return [];
    const names = [id, thread, ...[...questions, ...answers].map((one) => (Object(one) as RunAnswer).id)];
    if (!names.every(isName) || !STATUSES.includes(status)) return [];
    const { agent, parent, children, stopping } = stored.tags;
    const paused = status === 'queued' ? stored.tags['paused'] : undefined;
    const isStopping = status === 'running' && stopping !== undefined;
    const successor = nameAt(body, 'successor');
    return {
      stored,
      body,
      // Before the server named authors, the last answer had that of the object.
      answers: answers.map((one) => ({ by: stored.by ?? null, ...one })),
      isFinished: !UNFINISHED.includes(status),
      isStopping,
      isDelayed: paused === 'delay',
      isPaused: paused !== undefined,
      state: isStopping ? 'stopping' : stateOf(body, paused, successor),
      timedOut: listAt(body, 'unanswered').filter(
        (one): one is RunQuestion => isName(at(one, 'id')) && at(one, 'timed_out') === true,
      ),
      agent,
      parent,
      hasChildren: children !== undefined,
      continues: nameAt(body, 'continues'),
      successor,
      topic: nameAt(body, 'topic'),
      takenBy: nameAt(body, 'taken_by'),
      trigger: nameAt(at(body, 'trigger'), 'id'),
    };
  });
}

function nameAt(value: unknown, field: string): string | undefined {
  const name = at(value, field);
  return isName(name) ? name : undefined;
}

function stateOf(body: RunBody, paused: string | undefined, successor: string | undefined): RunState {
  if (body.status === 'failed' && successor !== undefined) return 'retried';
  if (body.status === 'done' && nameAt(body, 'taken_by') !== undefined) return 'taken';
  if (paused === undefined) return body.status;
  if (paused === 'delay') return 'delayed';
  if (listAt(body, 'children').length > 0) return 'calling';
  return listAt(body, 'sleeps').some(isReceive) ? 'receiving' : 'sleeping';
}

/** A `receive` is stored as a sleep that a message ends. */
export const isReceive = (sleep: unknown): boolean => at(sleep, 'receives') === true;
