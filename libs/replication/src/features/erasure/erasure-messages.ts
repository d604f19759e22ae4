import type { ErasureFilter, GivenUp, GroupId, LogIndex } from '#contracts';
import type { ErasureMark } from '#state-machine';

/** Requests that a node erases objects from its named snapshots (`PeerKind.rewriteSnapshots`). */
export interface RewriteRequest {
  readonly group: GroupId;
  /** The group's state has none of the objects from this entry on. */
  readonly index: LogIndex;
  /** The ids of the erasures, and the groups whose parts may have their objects. */
  readonly namespaces: readonly {
    readonly ns: string;
    readonly ids: readonly number[];
    readonly groups: readonly GroupId[];
    /** Whether all rows of the namespace are erased. */
    readonly isRemoval?: boolean | undefined;
    /** If the erasures have matched nothing: the groups whose logs may have refused writes that match. */
    readonly logs?: readonly GroupId[] | undefined;
  }[];
}

export interface RewriteResponse {
  /** Absent until the work is done. */
  readonly givenUp?: readonly GivenUp[] | undefined;
  /** The namespaces with a match in one of their `logs`. */
  readonly inLog?: readonly string[] | undefined;
}

/** Requests the filter of an erasure, or with `after` the next marks of its namespace (`PeerKind.erasureFilter`). */
export interface FilterRequest {
  readonly group: GroupId;
  readonly ns: string;
  readonly id: number;
  readonly after?: string;
}

export interface FilterResponse {
  readonly filter: ErasureFilter;
  readonly marks: readonly ErasureMark[];
}
