import type { ChangeBatch } from '#contracts';
import type { Clock } from './clock';
import type { ChangeSource, WatchDropReason } from './types';

/** Limits of the hub. Counts and bytes are per node unless noted otherwise. */
export interface WatchLimits {
  readonly maxWatchers: number;
  /** Concurrent watchers per owner (token). */
  readonly maxWatchersPerOwner: number;
  /** Events and bytes that may be queued for one watcher. Beyond either limit, it gets `OVERFLOW`. */
  readonly bufferEvents: number;
  readonly bufferBytes: number;
  /** Idle time after which a watcher gets a bookmark with its current position. */
  readonly bookmarkMs: number;
  /** Time without events after which a comment is sent, to keep connections through proxies open. */
  readonly keepAliveMs: number;
  /** Time after which a blocked sink is dropped if it does not call `drained`. */
  readonly stallMs: number;
  /** Approximate bytes of history or state that are read per page. */
  readonly pageBytes?: number;
  /** The delay before resuming that an `OVERFLOW` event requests from the client. */
  readonly retryAfterMs?: number;
}

/**
 * The source of a change: the `local` replica, the bus (`nats`), a `peer` with a replica of the namespace, or the
 * history (`log`) if the change was missed before.
 */
export type WatchEventSource = 'local' | 'nats' | 'peer' | 'log';
export const WATCH_EVENT_SOURCES: readonly WatchEventSource[] = ['local', 'nats', 'peer', 'log'];

export type WatchEventType = 'PUT' | 'DELETE' | 'LEAVE' | 'BOOKMARK' | 'OVERFLOW' | 'END';

/** Receives the hub's metrics. The hub calls it synchronously, so it must be fast and must not throw. */
export interface WatchObserver {
  /** Reports the number of open watchers. */
  clients(count: number): void;
  /** Reports events written to sinks since the last call. */
  events(type: WatchEventType, count: number): void;
  /** Reports events of watched namespaces that the hub received for the first time since the last call. */
  received(source: WatchEventSource, count: number): void;
  dropped(reason: WatchDropReason): void;
  /** Reports the events queued for all watchers, about once per tick. */
  backlog(events: number): void;
  /**
   * Reports the time from receiving a change to writing it to a sink: once per watcher and flush, for the oldest
   * change.
   */
  emitLag(seconds: number): void;
  /** Reports a live change that was queued for watchers, and the time since the hub received it. */
  delivered?(batch: ChangeBatch, watchers: number, elapsedMs: number): void;
  /** Called when a stream is opened with a position. */
  resumed(): void;
}

export interface WatchHubOptions {
  readonly source: ChangeSource;
  readonly clock: Clock;
  readonly limits: WatchLimits;
  readonly observer: WatchObserver;
  /**
   * Called when a namespace gets its first watcher or loses its last one. The first call comes before the feed reads
   * from the source. Must not call the hub.
   */
  readonly onWatched?: (ns: string, watched: boolean) => void;
  /** Runs a task on a later turn of the event loop, in order. Defaults to `clock.after(0)`. */
  readonly defer?: (task: () => void) => void;
}

/** `Retry-After` of a rejected client. */
export const RETRY_AFTER_SECONDS = 5;
export const PAGE_BYTES_DEFAULT = 262_144;
export const RETRY_AFTER_MS_DEFAULT = 1_000;
