// The objects of runs, which the console reads for their history and times; see sdks/runs/FORMAT.md.
import type { Run, RunAnswer, RunQuestion, StoredObject } from '#client';
import { at, listAt, textAt } from '../fields';

export const RUN = 'runs.run';
export const runId = (id: string): string => `runs/run/${id}`;
export const queueId = (thread: string): string => `runs/queue/${thread}`;

const UNFINISHED = ['queued', 'running', 'waiting'];
const STATUSES = [...UNFINISHED, 'done', 'stopped', 'failed'];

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
  /** Its status for people. `paused`: it is delayed, or waits for a time or for children. */
  readonly state: Run['status'] | 'paused' | 'stopping';
  readonly timedOut: readonly RunQuestion[];
  readonly agent: string | undefined;
  readonly parent: string | undefined;
  readonly hasChildren: boolean;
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
    return {
      stored,
      body,
      // Before the server named authors, the last answer had that of the object.
      answers: answers.map((one) => ({ by: stored.by ?? null, ...one })),
      isFinished: !UNFINISHED.includes(status),
      isStopping,
      isDelayed: paused === 'delay',
      state: isStopping ? 'stopping' : paused ? 'paused' : status,
      timedOut: listAt(body, 'unanswered').filter(
        (one): one is RunQuestion => isName(at(one, 'id')) && at(one, 'timed_out') === true,
      ),
      agent,
      parent,
      hasChildren: children !== undefined,
    };
  });
}
