import type { Provenance, StoredObject } from '../objects.js';

/** An object was stored. */
export interface PutEvent<Body = unknown> extends Provenance {
  /** The type of the event. */
  readonly type: 'PUT';
  /** The watched namespace. */
  readonly ns: string;
  /** The id of the stored object. */
  readonly id: string;
  /** The commit position of the stored version. */
  readonly commit_seq: number;
  /** The commit time, RFC 3339. */
  readonly ts: string;
  /** The stored version. */
  readonly object: StoredObject<Body>;
  /** The body of {@link object}. */
  readonly body: Body;
}

/** An object changed and no longer matches the filter of the watch. Only watches with a type, tags or `where` yield it. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- A plain `LeaveEvent` must fit every `ChangeEvent<Body>`.
export interface LeaveEvent<Body = any> extends Provenance {
  /** The type of the event. */
  readonly type: 'LEAVE';
  /** The watched namespace. */
  readonly ns: string;
  /** The id of the object. */
  readonly id: string;
  /** The commit position of the change. */
  readonly commit_seq: number;
  /** The commit time, RFC 3339. */
  readonly ts: string;
  /**
   * The last version that matched. If the watch has not delivered it recently, the client reads it. It is absent if that
   * is impossible: the token lacks `GET`, or the history no longer has the version.
   */
  readonly object: StoredObject<Body>;
  /** The body of {@link object}. */
  readonly body: Body;
}

/** An object was deleted or has expired. */
export interface DeleteEvent extends Provenance {
  /** The type of the event. */
  readonly type: 'DELETE';
  /** The watched namespace. */
  readonly ns: string;
  /** The id of the deleted object. */
  readonly id: string;
  /** The commit position of the deletion. */
  readonly commit_seq: number;
  /** The commit time, RFC 3339. */
  readonly ts: string;
  /** `delete` (by a client) or `expired`. */
  readonly reason: 'delete' | 'expired';
  /** Always absent. Declared so that `event.body` compiles without a check of the type. */
  readonly body?: undefined;
}

/** All matching events up to this commit position have been delivered. Requires the option `bookmarks`. */
export interface BookmarkEvent {
  /** The type of the event. */
  readonly type: 'BOOKMARK';
  /** The watched namespace. */
  readonly ns: string;
  /** The commit position that the watch has reached. */
  readonly commit_seq: number;
  /** Always absent: a bookmark concerns no object. */
  readonly id?: undefined;
  /** Always absent: a bookmark concerns no object. */
  readonly body?: undefined;
}

/**
 * The stream was interrupted. After `overflow`, it resumes from `position`, and no event is lost. After `compacted`, the
 * missed changes are gone from the history; the current state follows as `PUT` events, then new changes. A program that
 * keeps a copy must rebuild it. Requires the option `resync: 'continue'`.
 */
export interface ResyncEvent {
  /** The type of the event. */
  readonly type: 'RESYNC';
  /** The watched namespace. */
  readonly ns: string;
  /** `overflow`: the program reads too slowly. `compacted`: the next changes are gone from the history. */
  readonly reason: ResyncReason;
  /** The last delivered commit position; 0 if there was none. */
  readonly position: number;
  /** With `compacted`: the oldest commit position still in the history. */
  readonly first_available?: number;
  /** Always absent: the event concerns no object. */
  readonly id?: undefined;
  /** Always absent: the event concerns no object. */
  readonly body?: undefined;
}

/** Why a watch was interrupted. */
export type ResyncReason = 'overflow' | 'compacted';

/**
 * A change in the namespace. A program that stores the object of each `PUT` and removes those of `LEAVE` and `DELETE` has
 * the result of a query with the filter of the watch.
 */
export type ChangeEvent<Body = unknown> = PutEvent<Body> | LeaveEvent<Body> | DeleteEvent;

/** Any event of a watch. */
export type WatchEvent<Body = unknown> = ChangeEvent<Body> | BookmarkEvent | ResyncEvent;

/**
 * The event for an object that a new initial state lacks. It was deleted or, if the filter compares more than ids,
 * possibly changed. The caller adds the last version with {@link withVersion}.
 */
export function removalOf<Body>(
  ns: string,
  id: string,
  position: number,
  isFiltered: boolean,
): LeaveEvent<Body> | DeleteEvent {
  const event = { ns, id, commit_seq: position, ts: new Date().toISOString() };
  return isFiltered
    ? ({ type: 'LEAVE', ...event } as LeaveEvent<Body>)
    : { type: 'DELETE', ...event, reason: 'delete' };
}

/** Adds the last version that matched to a `LEAVE` event, which nodes send without it. */
export function withVersion<Body>(
  event: ChangeEvent<Body>,
  object: StoredObject<Body> | undefined,
): ChangeEvent<Body> {
  return event.type === 'LEAVE' && object ? { ...event, object, body: object.body } : event;
}
