import type { ChangeBatch, CommitSeq, ReplacedDetail, ScannedObject, Tags, WhereCondition } from '#contracts';

/** Selects the events of a namespace that a watcher receives. All given conditions must hold. */
export interface WatchFilter {
  readonly prefix?: string;
  readonly type?: string;
  readonly tags?: Tags;
  readonly where?: readonly WhereCondition[];
}

export interface WatchRequest {
  readonly ns: string;
  readonly filter: WatchFilter;
  /** The first position to send, inclusive. If absent, the stream starts with the next change. */
  readonly from?: CommitSeq;
  /** Whether to send the current state first. Excludes `from`. */
  readonly initial: boolean;
  /** When the watcher's token expires, in milliseconds since 1970. The stream ends then. */
  readonly expiresAtMs?: number;
  /** The owner of the watch, for the limit per token. Never logged. */
  readonly owner?: string;
}

/** The reason in an `END` event. */
export type WatchEndReason =
  'token_expired' | 'token_revoked' | 'draining' | 'region_changed' | 'unavailable';

/**
 * Why the hub dropped a watcher: its buffer was full (`overflow`), its sink accepted nothing for too long
 * (`stalled`), the history that it still had to read was compacted (`compacted`), or the scan of the state that it
 * was reading was lost (`interrupted`).
 */
export type WatchDropReason = 'overflow' | 'stalled' | 'compacted' | 'interrupted';

/**
 * The destination of a watcher's bytes. Chunks contain whole SSE frames. They are shared between watchers and must
 * not be modified.
 */
export interface WatchSink {
  /**
   * Accepts a chunk. Returns `false` to pause writes until {@link WatchHandle.drained} is called; the chunk is
   * accepted even then. Must not throw. Never called before `subscribe` has returned.
   */
  write(chunk: Uint8Array): boolean;
  /**
   * Ends the stream after the chunks written so far. A stalled client won't read those either, so the host must close
   * connections that are not flushed within its own grace period.
   */
  end(cause?: WatchEndReason | WatchDropReason): void;
}

export interface WatchHandle {
  /** Resumes writing. Must be called after the `write` that returned `false` has returned, never from within it. */
  drained(): void;
  /** Sends an `END` event and ends the stream, unless the watch is closed. */
  finish(reason: WatchEndReason): void;
  /** Closes the watch because the client disconnected. Idempotent. */
  close(): void;
}

/**
 * Receives a result that was not available immediately. Called once, on a later turn. `undefined` means that the
 * result can't be obtained now; the caller may retry.
 */
export type Arrival<Result> = (result: Result | undefined) => void;

/**
 * The history that a hub reads: the change table of the local replica, which returns immediately, or of a replica on
 * another node, which returns later.
 */
export interface ChangeSource {
  /** The position that the replica has applied; for a remote replica, the newest position known here. */
  position(ns: string): CommitSeq;
  /** The first position from which the history is complete. */
  firstAvailable(ns: string): CommitSeq;
  /**
   * Returns batches in order, starting at `from` (inclusive), and the position that the scan reached. Returns about
   * `maxBytes`, but at least one batch or a higher `through` if there is any. Returns `undefined` if the page is
   * passed to `arrive` later. By then, `position` and `firstAvailable` are at least as new as the page: if
   * `firstAvailable` is higher than `from`, compacted changes may be missing from the page.
   */
  changes(request: PageRequest, arrive: Arrival<ChangePage>): ChangePage | undefined;
  /** Opens a scan of the matching live objects, as of its first page. The scan doesn't see later commits. */
  openScan(ns: string, filter: WatchFilter): ObjectScan;
}

export interface PageRequest {
  readonly ns: string;
  readonly from: CommitSeq;
  readonly maxBytes: number;
  /** The part of replaced versions that the changes must contain. */
  readonly detail: ReplacedDetail;
}

export interface ChangePage {
  readonly batches: readonly ChangeBatch[];
  /** The position that the scan reached, counting changes that did not match. */
  readonly through: CommitSeq;
}

/** A scan pins old data while it is open. The caller must close it, even if its client stalls. */
export interface ObjectScan {
  /** The position of the scanned state. Known once the first page was returned. */
  readonly position: CommitSeq;
  /**
   * `false` until the scan has reached its end: an empty page is then only a pause. A scan with a selective filter
   * pauses after a limited number of rows.
   */
  readonly exhausted?: boolean;
  /**
   * Returns the next objects in id order, about `maxBytes`. Returns no objects at the end (see `exhausted`). Returns
   * `undefined` if the objects are passed to `arrive` later; if `arrive` gets `undefined`, the scan is lost.
   */
  next(maxBytes: number, arrive: Arrival<readonly ScannedObject[]>): readonly ScannedObject[] | undefined;
  close(): void;
}
