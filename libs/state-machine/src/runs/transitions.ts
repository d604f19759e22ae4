import type { AttemptEnd, RunStatus } from '#contracts';
import type { RunChanges, StoredRun } from './stored-run';

type Transition =
  | 'start'
  | 'resume'
  | 'wake'
  | 'pause'
  | 'request_stop'
  | 'stop'
  | 'give_up'
  | 'take'
  | 'give_back'
  | AttemptEnd['type'];

/**
 * The transitions of a run after `send`, which creates it as `queued`. docs/reference/runs.md draws this table. A run that is
 * `running` when it starts has lost its worker.
 */
export const TRANSITIONS = {
  start: { from: ['queued', 'running', 'waiting'], to: 'running' },
  resume: { from: ['queued', 'waiting'], to: 'running' },
  wait: { from: ['running'], to: 'waiting' },
  pause: { from: ['running'], to: 'queued' },
  wake: { from: ['waiting', 'queued'], to: 'queued' },
  retry: { from: ['running'], to: 'queued' },
  hand_over: { from: ['running'], to: 'queued' },
  decline: { from: ['running'], to: 'queued' },
  request_stop: { from: ['running'], to: 'running' },
  done: { from: ['running'], to: 'done' },
  take: { from: ['queued'], to: 'done' },
  give_back: { from: ['done'], to: 'queued' },
  fail: { from: ['running'], to: 'failed' },
  stop: { from: ['queued', 'running', 'waiting'], to: 'stopped' },
  give_up: { from: ['queued', 'running', 'waiting'], to: 'failed' },
} as const satisfies Record<Transition, { readonly from: readonly RunStatus[]; readonly to: RunStatus }>;

export function allows(run: StoredRun, name: Transition): boolean {
  return TRANSITIONS[name].from.some((status) => status === run.status);
}

/** Returns a run after a transition. This is the only place that changes a status. */
export function after(run: StoredRun, name: Transition, changes: RunChanges = {}): StoredRun {
  if (!allows(run, name)) throw new Error(`a run that is ${run.status} has no transition ${name}`);
  return run.with({ ...changes, status: TRANSITIONS[name].to }, name === 'request_stop');
}
