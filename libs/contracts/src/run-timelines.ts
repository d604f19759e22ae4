// The timeline of a run; see docs/reference/run-timelines.md.
import { LIMITS } from './limits';
import type { RunStatus } from './run-statuses';
import { exceptionOf } from './tracebacks';

export const TIMELINE_TYPES = [
  'queue',
  'attempt',
  'effect',
  'question',
  'sleep',
  'child',
  'receive',
  'backoff',
] as const;
export const QUEUE_REASONS = ['no_worker', 'thread_busy', 'limit', 'delay'] as const;
export type QueueReason = (typeof QUEUE_REASONS)[number];

/**
 * Returns the part of an error that a timeline stores. A traceback has its message at the end. A cut can divide a pair of
 * surrogates, and UTF-8 has no halves.
 */
export const timelineError = (error: string): string =>
  (exceptionOf(error) ?? error).slice(0, LIMITS.timelineErrorCharacters).replace(/\p{Surrogate}/gu, '');

export interface TimelineItem {
  readonly type: (typeof TIMELINE_TYPES)[number];
  readonly name: string | null;
  readonly startMs: number;
  /** `null` while the item is open. */
  readonly endMs: number | null;
  readonly error: string | null;
  /** Of a `queue`, unless it is coarse. */
  readonly reason?: QueueReason | undefined;
  /** Of a `child`: the id of its run. */
  readonly run?: string | undefined;
  /** Of a `receive`: the ids of the messages that it has taken. */
  readonly messages?: readonly string[] | undefined;
  /** It stands for a period without a record, which may have had other items. */
  readonly isCoarse?: true | undefined;
  /** Items before this one were left out, because the timeline has reached its size limit. */
  readonly followsGap?: true | undefined;
}

export interface RunTimelineRequest {
  readonly kind: 'runTimeline';
  readonly ns: string;
  readonly id: string;
  /** The namespace's setting, which its group doesn't store. */
  readonly maxRunning?: number | undefined;
}

export interface RunTimeline {
  readonly kind: 'runTimeline';
  readonly items: readonly TimelineItem[];
}

/** For metrics. With the status `running`, `ms` is the time in the queue before that attempt; otherwise, the run's duration. */
export interface RunTiming {
  readonly agent: string | undefined;
  readonly status: RunStatus;
  readonly ms: number;
}
