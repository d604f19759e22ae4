import type { Fence } from './lease/fence.js';

/** Options of all calls. */
export interface CallOptions {
  /** Aborts the call, which throws the signal's reason. */
  readonly signal?: AbortSignal;
  /** The id of the request in the server's log, sent as `X-Request-Id`. */
  readonly requestId?: string;
}

/** Options of all reads. */
export interface ReadOptions extends CallOptions {
  /**
   * `linearizable` (the default) reflects every write acknowledged before the read. `stale` reads from the nearest
   * replica, which may lag behind. In a session, the default is `stale`, but never older than its earlier reads and
   * writes.
   */
  readonly consistency?: 'linearizable' | 'stale';
  /** With `stale`: waits until the replica has applied this commit position. */
  readonly minSeq?: number;
}

/** Options of `get`, `list`, `query` and `count`. To read the past, set a commit position or a time. */
export interface GetOptions extends ReadOptions {
  /** Selects the state at this commit position. */
  readonly atSeq?: number;
  /** Selects the state at this time: a `Date` or an RFC 3339 string. */
  readonly at?: Date | string;
}

/** Options of `prefixes`. */
export interface PrefixOptions {
  /** The text before the segments. Default: none. */
  readonly prefix?: string;
  /** The text between two segments of an id. Default `/`. */
  readonly delimiter?: string;
}

/** Options of a batch. Conditions such as `if_match` belong to its operations. */
export interface BatchOptions extends CallOptions {
  /** Applies the write only while this lease is held; throws `FenceStaleError` otherwise. */
  readonly lease?: Fence;
  /** Identifies a write, so that it is applied once however often it is sent. Default: a random key for each call. */
  readonly idempotencyKey?: string;
}

/** Options of a write to one object. */
export interface WriteOptions extends BatchOptions {
  /** Applies the write only if the object has this version; throws `PreconditionFailedError` otherwise. */
  readonly ifMatch?: number;
  /** `'*'` applies the write only if the object does not exist; throws `PreconditionFailedError` otherwise. */
  readonly ifNoneMatch?: '*';
}
