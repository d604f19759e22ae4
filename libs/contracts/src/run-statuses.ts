export const UNFINISHED_STATUSES = ['queued', 'running', 'waiting'] as const;
export const RUN_STATUSES = [...UNFINISHED_STATUSES, 'done', 'stopped', 'failed'] as const;
export type RunStatus = (typeof RUN_STATUSES)[number];
/**
 * In counts, a `queued` run is `paused` while it is delayed, sleeps or waits for children, and a `failed` one with a successor
 * is `retried`. Stored keys have these indexes.
 */
export const RUN_STATES = [...RUN_STATUSES, 'paused', 'retried'] as const;
export type RunState = (typeof RUN_STATES)[number];
