import type { CommitSeq } from './identifiers';
import type { RunTiming } from './run-timelines';

/** Tags of an object. Either parsed from JSON or created without a prototype, because a key may be `__proto__`. */
export type Tags = Readonly<Record<string, string>>;

export interface ObjectVersion {
  readonly id: string;
  readonly commitSeq: CommitSeq;
}

/** The origin of a change. Neither field is empty. */
export interface Provenance {
  /** The author: the `sub` or `jti` of the token, or the `X-Actor` header on a server without keys. */
  readonly by?: string | undefined;
  /** The `traceparent` header of the request. */
  readonly trace?: string | undefined;
}

/** A version that a change replaced or removed. Filters compare it to find out whether an object stops matching. */
export interface ReplacedVersion {
  readonly type: string;
  readonly tags: Tags;
  /** The object's JSON, if the changes were read with {@link ReplacedDetail.objects}. */
  readonly object?: Uint8Array | undefined;
}

/** The part of replaced versions that changes contain when they are read. The numbers are sent between nodes. */
export const ReplacedDetail = { none: 0, labels: 1, objects: 2 } as const;
export type ReplacedDetail = (typeof ReplacedDetail)[keyof typeof ReplacedDetail];

/** One committed change of one object, as watchers receive it. */
export interface ChangeEvent {
  readonly kind: 'put' | 'delete';
  /** Why the object was removed. Only set on `delete`. */
  readonly reason?: 'delete' | 'expired' | undefined;
  readonly id: string;
  /** The type and tags that filters compare: those of the new version on `put`, of the last version on `delete`. */
  readonly type: string;
  readonly tags: Tags;
  /** The object's JSON, as returned by a GET. Only set on `put`. Shared; must not be modified. */
  readonly object?: Uint8Array | undefined;
  /** The version that the change ended: `null` if there was none, `undefined` if it was not read. */
  readonly replaced?: ReplacedVersion | null | undefined;
}

/**
 * All changes that one command made in one namespace. They share a commit position and are delivered together or not
 * at all.
 */
export interface ChangeBatch {
  readonly ns: string;
  readonly commitSeq: CommitSeq;
  /** Commit position of the namespace's previous change, or 0. Consumers compare it to detect gaps. */
  readonly prevCommitSeq: CommitSeq;
  /** The leader's time of the proposal, in milliseconds since 1970. Never decreases within a group. */
  readonly tsMs: number;
  readonly events: readonly ChangeEvent[];
  readonly provenance?: Provenance | undefined;
  /** Ids of the streams that the command created, changed or deleted. Only a merge has events, too. */
  readonly streams?: readonly string[] | undefined;
  /**
   * For each of these streams whose only change is an append that leaves it open: that append. Only the replica that
   * applies the command has it; it is neither stored nor sent to peers.
   */
  readonly appends?: ReadonlyMap<string, StreamAppend | undefined> | undefined;
  /** The attempts that have begun and the runs that have finished. Like `appends`, they stay on the replica. */
  readonly runTimings?: readonly RunTiming[] | undefined;
}

/** The data of an append, which ends at the position `tail` of its stream. */
export interface StreamAppend {
  readonly data: Uint8Array;
  readonly tail: number;
  readonly epoch: number;
}
