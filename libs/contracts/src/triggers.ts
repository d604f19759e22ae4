// The commands of triggers; see docs/adr/0285-messages-and-triggers.md. They are actions of the command of runs.
import type { Tags } from './changes';

/** Stored keys have the indexes of these two lists. */
export const TRIGGER_KINDS = ['schedule', 'filter'] as const;
export type TriggerKind = (typeof TRIGGER_KINDS)[number];
export const THROTTLE_REASONS = ['rate', 'thread_full', 'quota'] as const;
export type ThrottleReason = (typeof THROTTLE_REASONS)[number];

export interface TriggerFilter {
  readonly prefix?: string | undefined;
  readonly type?: string | undefined;
  readonly tags?: Tags | undefined;
  readonly where?: Readonly<Record<string, unknown>> | undefined;
}

/** The fields that a client has given to a trigger, with their stored names. It has one of the first three. */
export interface TriggerDefinition {
  readonly cron?: string | undefined;
  readonly every_seconds?: number | undefined;
  readonly changes?: TriggerFilter | undefined;
  readonly time_zone?: string | undefined;
  readonly thread?: string | undefined;
  readonly agent?: string | undefined;
  readonly input?: unknown;
  readonly metadata?: unknown;
  readonly timeout_seconds?: number | undefined;
  readonly retention_seconds?: number | undefined;
  readonly spread_seconds?: number | undefined;
  readonly max_runs_per_hour?: number | undefined;
}

export type TriggerAction = PutTrigger | DeleteTrigger | FireTriggers;

export function isTriggerAction(action: { readonly type: string }): action is TriggerAction {
  return action.type === 'put_trigger' || action.type === 'delete_trigger' || action.type === 'fire';
}

/** The result is the trigger's object. */
export interface PutTrigger {
  readonly type: 'put_trigger';
  readonly id: string;
  /** A {@link TriggerDefinition}. Equal definitions have equal texts. */
  readonly definitionJson: string;
  readonly isPaused: boolean;
  /** Begins or ends a pause that outlasts the puts without this field. */
  readonly keepsPause?: boolean | undefined;
  /** The next time of its `cron`. Replicas can't compute it, because their zone data can differ. */
  readonly nextMs?: number | undefined;
}

export interface DeleteTrigger {
  readonly type: 'delete_trigger';
  readonly id: string;
}

/** Advances the cursors of triggers and sends their runs. It has no results. */
export interface FireTriggers {
  readonly type: 'fire';
  readonly firings: readonly Firing[];
  /** The namespace has reached its quota. The command only stores that as the reason why these triggers wait. */
  readonly isFull?: true | undefined;
}

export type Firing = ScheduleFiring | FilterFiring;

interface FiringOfVersion {
  readonly id: string;
  /** The `commit_seq` of the trigger from which the leader has derived the firing. With any other, it has no effect. */
  readonly version: number;
}

export interface ScheduleFiring extends FiringOfVersion {
  readonly kind: 'schedule';
  /** The last time that is due, and the number of earlier ones. */
  readonly dueMs: number;
  readonly missed: number;
  /** Absent if the schedule has no further time. */
  readonly nextMs?: number | undefined;
}

/** The place of a change in the history of a namespace. */
export type ChangeCursor = readonly [seq: number, operation: number];

export interface FilterFiring extends FiringOfVersion {
  readonly kind: 'filter';
  /** All matching changes between the stored cursor and `next`, in order. */
  readonly changes: readonly ChangeCursor[];
  readonly next: ChangeCursor;
  /** Compaction has removed changes that the trigger has not seen. */
  readonly hasGap?: true | undefined;
}

/** Returns the number of runs that a command can send. */
export function countFirings({ firings, isFull }: FireTriggers): number {
  if (isFull) return 0;
  return firings.reduce((sum, firing) => sum + (firing.kind === 'filter' ? firing.changes.length : 1), 0);
}
