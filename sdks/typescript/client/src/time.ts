import type { StoredObject } from './objects.js';
import type { PageOptions } from './pages.js';
import type { BatchOptions, GetOptions, ReadOptions } from './request-options.js';

/** A commit position, or a time as a `Date` or an RFC 3339 string. */
export type Moment = number | Date | string;

/** A commit position and its time. */
export interface TimedPosition {
  /** The commit position. */
  readonly commit_seq: number;
  /** The time, RFC 3339; `null` if the history doesn't contain it. */
  readonly ts: string | null;
}

/** The readable history of a namespace. Every position from `oldest` to `newest` can be read. */
export interface Timeline {
  /** The first change at which the namespace can be read. */
  readonly oldest: TimedPosition;
  /** The last change; position 0 if there was none. */
  readonly newest: TimedPosition;
  /** The requested moment, or the present. */
  readonly at: TimedPosition;
  /** Set if the namespace is a fork. */
  readonly forked_from?: {
    /** The origin. */
    readonly ns: string;
    /** The commit position of the origin that was copied. */
    readonly at_seq: number;
    /** The first commit position of the fork. */
    readonly commit_seq: number;
  };
}

/** Options of `diff`. Set `from`, `with` or both. */
export interface DiffOptions extends ReadOptions, PageOptions {
  /** The moment of the objects in `before`; 0 for an empty namespace. Default: the present. */
  readonly from?: Moment;
  /** The moment of the objects in `after`. Default: the present. */
  readonly to?: Moment;
  /** The namespace of the objects in `after`. Default: the same namespace. */
  readonly with?: string;
  /** Compares only objects whose ids start with this text. */
  readonly prefix?: string;
}

/** An object that differs between two moments or namespaces. */
export interface Difference<Body = unknown> {
  /** The id of the object. */
  readonly id: string;
  /** The change from `before` to `after`. */
  readonly change: 'added' | 'changed' | 'removed';
  /** `null` if the object was added. */
  readonly before: StoredObject<Body> | null;
  /** `null` if the object was removed. */
  readonly after: StoredObject<Body> | null;
}

/** Options of `fork`. Without `atSeq` and `at`, it copies the present. */
export interface ForkOptions extends Omit<BatchOptions, 'lease'>, Pick<GetOptions, 'at' | 'atSeq'> {}

/** A completed fork. */
export interface Fork {
  /** The new namespace. */
  readonly ns: string;
  /** The origin. */
  readonly from: string;
  /** The commit position of the origin that was copied. */
  readonly at_seq: number;
  /** The first commit position of the fork. */
  readonly commit_seq: number;
  /** The number of copied objects. */
  readonly objects: number;
  /** The number of copied streams. */
  readonly streams: number;
}

/** Options of `merge`. */
export interface MergeOptions extends BatchOptions {
  /** For objects that both sides changed: `fail` (the default), keep `ours`, or take the fork's (`theirs`). */
  readonly onConflict?: 'fail' | 'ours' | 'theirs';
}

/** A completed merge. */
export interface Merge {
  /** The commit position of all its changes. */
  readonly commit_seq: number;
  /** The number of created objects. */
  readonly added: number;
  /** The number of replaced objects. */
  readonly changed: number;
  /** The number of deleted objects. */
  readonly removed: number;
  /** The number of conflicts that `onConflict` resolved. */
  readonly conflicts: number;
  /** The number of created, changed and deleted streams. Absent for 0. */
  readonly streams?: number;
}

/** Options of `rewind`. Set either `atSeq` or `at`. */
export type RewindOptions = ForkOptions;

/** A completed rewind. */
export interface Rewind {
  /** The commit position to which the objects have returned. */
  readonly at_seq: number;
  /** A rewind to this commit position undoes this one. */
  readonly undo_seq: number;
  /** The commit position of its last change. */
  readonly commit_seq: number;
  /** The number of objects that exist again. */
  readonly added: number;
  /** The number of replaced objects. */
  readonly changed: number;
  /** The number of deleted objects. */
  readonly removed: number;
  /** The number of objects that have not returned, because their time to live has ended. */
  readonly expired: number;
  /** The number of unfinished runs that it has stopped. */
  readonly stopped_runs: number;
  /** The ids of up to 1,000 streams that have changed since that moment. They stay as they are. */
  readonly streams: readonly string[];
  /** Whether `streams` omits some. */
  readonly more_streams: boolean;
  /** Up to 1,000 LangGraph threads, as `thread/{id}`, that stay as they are: they would need a deleted stream. */
  readonly skipped_threads: readonly string[];
  /** Whether `skipped_threads` omits some. */
  readonly more_skipped_threads: boolean;
}

/** Returns the query parameter of a moment: `name` for a time, `name_seq` for a position. */
export function momentParameter(name: string, moment: Moment | undefined): Record<string, string> {
  if (moment === undefined) return {};
  if (typeof moment === 'number') return { [`${name}_seq`]: `${moment}` };
  return { [name]: typeof moment === 'string' ? moment : moment.toISOString() };
}

export function atParameters({ at, atSeq }: GetOptions): Record<string, string> {
  return { ...momentParameter('at', atSeq), ...momentParameter('at', at) };
}
