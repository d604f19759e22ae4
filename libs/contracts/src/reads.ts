import type { CommitSeq } from './identifiers';
import type { ErrorCode, ErrorExtras } from './errors';
import type { ObjectVersion, Tags } from './changes';
import type { Lease } from './commands';
import type { ChangedStreamsRequest, CopyRequest, ForkLink, NamespaceOrigin } from './forks';
import type { StreamPage, StreamRequest } from './streams';
import type { ErasureStatus } from './erasures';
import type { NamespacePattern } from './limits';
import type { FoundRuns, RunCountsPage, RunCountsRequest, RunsRequest } from './run-reads';
import type { RunTimeline, RunTimelineRequest } from './run-timelines';
import type { IdRange, WhereCondition } from './conditions';

/** A read of a replica's state. Plain data, so that it can be sent to other threads and nodes. */
export type ReadRequest =
  | { readonly kind: 'get'; readonly ns: string; readonly id: string; readonly at?: PastMoment }
  | { readonly kind: 'lease'; readonly ns: string; readonly key: string }
  | { readonly kind: 'erasure'; readonly ns: string; readonly id: number }
  /** The removal of the namespace that is in progress. */
  | { readonly kind: 'removal'; readonly ns: string }
  /** A page of the held leases, or of the streams with their types and sizes. */
  | {
      readonly kind: 'leases' | 'streamList';
      readonly ns: string;
      readonly prefix: string;
      readonly limit: number;
      readonly cursor?: string;
    }
  /** Commits between two positions. If there are more than `limit`: a sample of all, or the newest. */
  | {
      readonly kind: 'commits';
      readonly ns: string;
      readonly fromSeq?: number;
      readonly toSeq?: number;
      readonly select: 'spread' | 'newest';
      readonly limit: number;
    }
  /** The indexes on JSON paths that a namespace has. */
  | { readonly kind: 'indexes'; readonly ns: string }
  | {
      readonly kind: 'list';
      readonly ns: string;
      readonly at?: PastMoment;
      readonly prefix?: string;
      readonly limit: number;
      readonly cursor?: string;
    }
  | {
      readonly kind: 'history';
      readonly ns: string;
      readonly id: string;
      readonly limit: number;
      readonly cursor?: string;
    }
  | QueryRequest
  /** The readable history of a namespace, and the position of a moment in it; of the present without `at`. */
  | { readonly kind: 'timeline'; readonly ns: string; readonly at?: PastMoment }
  | DifferencesRequest
  | CopyRequest
  | ChangedStreamsRequest
  /** The forks that were started from a namespace, in order, beginning with the name `from`. */
  | { readonly kind: 'forks'; readonly ns: string; readonly from?: string; readonly limit: number }
  /** Several objects. The result has `null` for each id without an object. */
  | { readonly kind: 'objects'; readonly ns: string; readonly ids: readonly string[] }
  /** The namespaces of the group that serves `ns`, behind the name `after`. */
  | {
      readonly kind: 'namespaces';
      readonly ns: string;
      readonly patterns: readonly NamespacePattern[];
      readonly after?: string | undefined;
      readonly limit: number;
    }
  | RunsRequest
  | RunCountsRequest
  | RunTimelineRequest
  /** The distinct texts between a prefix and the next delimiter of object ids. */
  | {
      readonly kind: 'segments';
      readonly ns: string;
      readonly prefix: string;
      readonly delimiter: string;
      readonly limit: number;
      readonly cursor?: string;
    }
  /** Ids and versions of the objects that match a query: at most `limit`, and about `limitBytes` of data to delete. */
  | {
      readonly kind: 'matches';
      readonly ns: string;
      readonly query: QueryRequest;
      readonly limit: number;
      readonly limitBytes: number;
    }
  /** The number of objects that match a query. Its order, limit and fields have no effect. */
  | { readonly kind: 'count'; readonly ns: string; readonly query: QueryRequest }
  | { readonly kind: 'explain'; readonly ns: string; readonly query: QueryRequest }
  | StreamRequest
  /** The objects of a namespace and their changes, as a stream of messages in the Durable State format. */
  | { readonly kind: 'feed'; readonly ns: string; readonly from: string; readonly maxBytes: number }
  /** The ids of a namespace's streams, in order. */
  | { readonly kind: 'streams'; readonly ns: string; readonly limit: number };

/**
 * A commit position, or a time in milliseconds since 1970. Selects the state after all changes up to and including
 * it.
 */
export type PastMoment = { readonly seq: number } | { readonly timeMs: number };

/** A commit position and its time. The time is absent if the history no longer contains it. */
export interface TimedPosition {
  readonly seq: number;
  readonly tsMs?: number;
}

export interface Timeline {
  readonly kind: 'timeline';
  /** The first and the last change at which the namespace can be read; position 0 if it has never changed. */
  readonly oldest: TimedPosition;
  readonly newest: TimedPosition;
  readonly at: TimedPosition;
  /** Whether the namespace has no objects, streams or leases now. */
  readonly isEmpty: boolean;
  readonly origin?: NamespaceOrigin;
}

/**
 * The objects whose content differs between two commit positions, in id order. The page has two entries for each: the
 * object at `fromSeq` and at `toSeq`, empty if it did not exist. The cursor of the page is the next `after`.
 */
export interface DifferencesRequest {
  readonly kind: 'differences';
  readonly ns: string;
  readonly fromSeq: number;
  readonly toSeq: number;
  readonly prefix?: string;
  /** The id to continue behind. */
  readonly after?: string;
  readonly limit: number;
  /** Returns only the changes that a merge applies, and needs only these in the history. */
  readonly isForMerge?: true;
  /** For a merge: also returns the objects that differ only in their time of expiry. */
  readonly withRenewals?: boolean;
}

/** A namespace with its number of live objects, and the bytes of their JSON. */
export interface NamespaceTotals {
  readonly ns: string;
  readonly objects: number;
  readonly bytes: number;
  /** The size of the history, and its first commit position. Absent from older nodes. */
  readonly historyBytes?: number;
  readonly historyFrom?: CommitSeq;
}

/** The plan of a query, and the cost of its first page. */
export interface QueryPlan {
  /** The index that the query reads: `objects`, `changes`, `type`, `tag <key>` or `field <path>`. */
  readonly index: string;
  /** Estimated number of index rows that the query reads, counted up to a limit. */
  readonly rowsExpected: number;
  /** Paths whose conditions the index doesn't cover. The query compares them in each object that it reads. */
  readonly comparedPaths: readonly string[];
  /** Those of `comparedPaths` whose index is still being built and therefore not used. */
  readonly buildingPaths: readonly string[];
  /** Whether the query is allowed without `allow_scan`. */
  readonly isAllowed: boolean;
  /** Rows that the first page reads from the index, without those read to choose the index. */
  readonly rowsRead: number;
  readonly rowsReturned: number;
}

export const QUERY_ORDERS = ['id', '-id', 'commit_seq', '-commit_seq'] as const;
export type QueryOrder = (typeof QUERY_ORDERS)[number];

export interface QueryRequest {
  readonly kind: 'query';
  readonly ns: string;
  readonly at?: PastMoment;
  readonly tags?: Tags;
  readonly type?: string;
  readonly prefix?: string;
  readonly ids?: IdRange;
  readonly where?: readonly WhereCondition[];
  /** Allows the query to read more than `LIMITS.scanObjects` objects. */
  readonly allowScan?: boolean;
  /** Top-level keys of `body` to return; all if absent. */
  readonly fields?: readonly string[];
  readonly order: QueryOrder;
  readonly limit: number;
  readonly cursor?: string;
}

export type ReadOutcome =
  | { readonly kind: 'object'; readonly json: Uint8Array; readonly commitSeq: CommitSeq }
  | { readonly kind: 'absent' }
  | { readonly kind: 'erasure'; readonly erasure: ErasureStatus }
  | { readonly kind: 'lease'; readonly lease: Lease }
  /** Paths as they were configured. Indexes in `building` are updated by writes, but not used by queries yet. */
  | { readonly kind: 'indexes'; readonly ready: readonly string[]; readonly building: readonly string[] }
  | { readonly kind: 'plan'; readonly plan: QueryPlan }
  /** Objects as JSON, in order. `nextCursor` is set if more may follow. */
  | { readonly kind: 'page'; readonly objects: readonly Uint8Array[]; readonly nextCursor?: string }
  /** `next` is set if more may follow; the next page begins behind this name. */
  | {
      readonly kind: 'namespaces';
      readonly namespaces: readonly NamespaceTotals[];
      readonly next?: string;
    }
  /** `bytes` is the data that a deletion of these objects reads and writes. */
  | {
      readonly kind: 'matches';
      readonly matches: readonly ObjectVersion[];
      readonly bytes: number;
      readonly nextCursor?: string;
    }
  | FoundRuns
  | RunCountsPage
  | RunTimeline
  | Timeline
  | { readonly kind: 'forks'; readonly forks: readonly ForkLink[] }
  | StreamPage
  | { readonly kind: 'streams'; readonly ids: readonly string[] }
  /** If `nextCursor` is set, only a part of the objects was counted. */
  | { readonly kind: 'count'; readonly count: number; readonly nextCursor?: string }
  | {
      readonly kind: 'rejected';
      readonly code: ErrorCode;
      readonly detail: string;
      readonly extras?: ErrorExtras;
    };

/** A live object, as returned by a scan of the state. */
export interface ScannedObject {
  readonly id: string;
  readonly commitSeq: CommitSeq;
  readonly tsMs: number;
  /** The object's JSON, as returned by a GET. Shared; must not be modified. */
  readonly json: Uint8Array;
}
