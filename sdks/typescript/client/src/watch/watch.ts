import { checkReadFilter } from '../conditions.js';
import {
  CompactedError,
  ConnectionError,
  isTokenFailure,
  PermissionDeniedError,
  RegionNotAllowedError,
  ResyncRequired,
} from '../errors.js';
import type { StoredObject } from '../objects.js';
import type { RetryOptions } from '../options.js';
import { isTransient, type Sender } from '../transport/sender.js';
import { backoffMs, wait } from '../transport/waiting.js';
import { CheckpointWriter } from './checkpoint.js';
import {
  CONNECTION_DEFAULTS,
  EventConnection,
  type ReceivedEvent,
  SingleWatch,
  type WatchRequest,
  type WatchStream,
  type WireEvent,
} from './connection.js';
import {
  type ChangeEvent,
  type ResyncEvent,
  type ResyncReason,
  type WatchEvent,
  withVersion,
} from './events.js';
import { LastVersions } from './last-versions.js';
import { comparesObjects, type WatchOptions } from './options.js';
import { Progress } from './progress.js';
import { RECONNECTED, SEPARATED, type SharedConnection } from './shared.js';

/** Longest delay before a reconnect. */
const MAX_RECONNECT_DELAY_MS = 10_000;
/** Before the first connection, more failures of the token function suggest a mistake in it. */
const FIRST_TOKEN_RETRIES = 5;

/** Reads an object as of a commit position. */
export type VersionSource = (id: string, atSeq: number, signal: AbortSignal) => Promise<StoredObject>;

/** A watch on a namespace, which reconnects as needed. */
export class Watch {
  private readonly signal: AbortSignal;
  private progress = new Progress(undefined, false, false);
  private failures = 0;
  /** Whether any connection has succeeded. From then on, the watch reconnects after transient errors. */
  private hasConnected = false;
  private resync: ResyncEvent | undefined;
  private overflowDelayMs = 0;
  /** Whether this watch can't share a connection: the program reads too slowly, or another region must serve it. */
  private isSeparate = false;
  private lastVersions: LastVersions | undefined;
  private mayRead = true;

  constructor(
    private readonly client: {
      readonly sender: Sender;
      readonly retry: Required<RetryOptions>;
      readonly shared: SharedConnection | undefined;
      /** Without it, `LEAVE` events have no object: a mirror takes that from its copy. */
      readonly versionAt: VersionSource | undefined;
    },
    private readonly ns: string,
    private readonly options: WatchOptions,
  ) {
    this.signal = options.signal ?? new AbortController().signal;
  }

  async *events<Body>(): AsyncGenerator<WatchEvent<Body>, void, undefined> {
    const { checkpoint, checkpointIntervalMs = 1_000, bookmarks = false } = this.options;
    checkReadFilter(this.options);
    if (this.client.versionAt && comparesObjects(this.options)) this.lastVersions = new LastVersions();
    const saved = await checkpoint?.load();
    const writer = checkpoint && new CheckpointWriter(checkpoint, checkpointIntervalMs);
    this.progress = this.initialProgress(saved);
    try {
      while (!this.signal.aborted) {
        if (this.resync) {
          const event = this.resync;
          this.resync = undefined;
          yield event;
        }
        const connection = this.connection();
        try {
          for await (const { event, position } of this.eventsOf(connection)) {
            if (event?.type === 'LEAVE')
              yield withVersion(event, await this.lastMatch(event)) as WatchEvent<Body>;
            else if (event && (bookmarks || event.type !== 'BOOKMARK')) yield event as WatchEvent<Body>;
            if (position !== undefined) await writer?.processed(position);
          }
        } finally {
          connection.close();
        }
        await this.pause();
      }
    } catch (error) {
      if (!this.signal.aborted) throw error;
    } finally {
      await writer?.flush();
    }
  }

  /** Returns the version of an object before it stopped matching, if that is still readable. */
  private async lastMatch({ id, commit_seq: seq }: ChangeEvent): Promise<StoredObject | undefined> {
    const delivered = this.lastVersions?.take(id);
    if (delivered || !this.mayRead) return delivered;
    for (let failures = 1; ; failures++) {
      try {
        return await this.client.versionAt?.(id, seq - 1, this.signal);
      } catch (error) {
        if (this.signal.aborted) throw error;
        if (error instanceof PermissionDeniedError) this.mayRead = false;
        if (!isTransient(error)) return undefined;
        this.options.onDisconnect?.(error);
        await this.backOff(failures);
      }
    }
  }

  private initialProgress(saved: number | undefined): Progress {
    const { after, fromCommit, initial = false } = this.options;
    const isFiltered = comparesObjects(this.options);
    if (saved !== undefined) return new Progress(saved, false, isFiltered);
    if (initial && (after !== undefined || fromCommit !== undefined)) {
      throw new TypeError(
        'a watch takes either `initial` or a start position (`after`, `fromCommit`), not both',
      );
    }
    return new Progress(
      after ?? (fromCommit === undefined ? undefined : Math.max(0, fromCommit - 1)),
      initial,
      isFiltered,
    );
  }

  private connection(): WatchStream {
    const { silenceMs, maxEventBytes } = this.options;
    const isPlain = silenceMs === undefined && maxEventBytes === undefined && !this.isSeparate;
    const { sender, shared } = this.client;
    if (isPlain && shared?.isFull === false) return shared.watch(this.signal);
    const options = {
      silenceMs: silenceMs ?? CONNECTION_DEFAULTS.silenceMs,
      maxEventBytes: maxEventBytes ?? CONNECTION_DEFAULTS.maxEventBytes,
    };
    return new SingleWatch(new EventConnection(sender, this.signal, options));
  }

  private request(): WatchRequest {
    const { position, wantsInitial } = this.progress;
    return {
      ns: this.ns,
      filter: this.options,
      after: wantsInitial ? undefined : position,
      initial: wantsInitial,
      onRetry: this.options.onRetry,
    };
  }

  /** Yields the events of one connection until it ends. Throws only errors that end the watch. */
  private async *eventsOf(
    connection: WatchStream,
  ): AsyncGenerator<{ readonly event?: WatchEvent; readonly position?: number }, void, undefined> {
    try {
      await connection.open(this.request());
      this.hasConnected = true;
      this.progress.connected();
      for (;;) {
        const events = await connection.read();
        if (events === undefined) throw new ConnectionError('the node closed the watch connection');
        for (const received of events) {
          const { wire } = received;
          if (wire.type === RECONNECTED) this.progress.connected();
          if (wire.type === SEPARATED) {
            this.isSeparate = true;
            return;
          }
          if (wire.type === 'END') {
            throw new ConnectionError(`the node ended the watch (${wire.reason ?? 'unknown'})`);
          }
          if (wire.type === 'OVERFLOW') return this.overflow(wire);
          yield* this.process(received);
          this.failures = 0;
        }
      }
    } catch (error) {
      if (error instanceof ConnectionError) connection.avoidNode();
      this.handleError(error);
    }
  }

  private *process({
    wire,
    position,
    size,
  }: ReceivedEvent): Generator<{ readonly event?: WatchEvent; readonly position?: number }, void, undefined> {
    const { progress } = this;
    if (wire.type === 'PUT' || wire.type === 'LEAVE' || wire.type === 'DELETE') {
      if (wire.object) wire.body = wire.object.body;
      const event = wire as ChangeEvent;
      const isNew = progress.record(event);
      if (isNew && event.type === 'PUT') this.lastVersions?.add(event.object, size);
      if (isNew && event.type === 'DELETE') this.lastVersions?.take(event.id);
      if (isNew) yield { event };
    }
    if (position === undefined) return;
    for (const event of progress.reached(position, this.ns)) yield { event };
    // The caller saves the position only when the loop requests the next event.
    yield wire.type === 'BOOKMARK' ? { event: wire as WatchEvent, position } : { position };
  }

  /**
   * The program reads too slowly. After a delay, the watch resumes after `last_commit`, or restarts an incomplete initial
   * state.
   */
  private overflow({ last_commit: lastCommit, retry_after_ms: delayMs = 0 }: WireEvent): void {
    const { progress } = this;
    if (lastCommit !== undefined && !progress.wantsInitial) progress.reached(lastCommit, this.ns);
    this.requireResync('overflow');
    this.overflowDelayMs = delayMs;
  }

  private requireResync(reason: ResyncReason, firstAvailable?: number): void {
    const position = this.progress.position ?? 0;
    if (this.options.resync !== 'continue') throw new ResyncRequired(reason, position, firstAvailable);
    this.resync = {
      type: 'RESYNC',
      ns: this.ns,
      reason,
      position,
      ...(firstAvailable !== undefined && { first_available: firstAvailable }),
    };
  }

  /** Returns if a reconnect may help; throws the error otherwise. */
  private handleError(error: unknown): void {
    if (this.signal.aborted) throw error;
    if (error instanceof CompactedError) {
      this.requireResync('compacted', error.firstAvailable);
      this.progress.startOver();
      return;
    }
    if (error instanceof RegionNotAllowedError && this.client.shared && !this.isSeparate) {
      this.isSeparate = true;
      return;
    }
    const mayRetry = this.hasConnected || (isTokenFailure(error) && this.failures < FIRST_TOKEN_RETRIES);
    // 410 requires a resync; other rejections end the watch.
    if (!isTransient(error) || !mayRetry) throw error;
    this.failures++;
    this.options.onDisconnect?.(error);
  }

  private async pause(): Promise<void> {
    const delayMs = this.overflowDelayMs;
    this.overflowDelayMs = 0;
    if (delayMs > 0) await wait(delayMs, this.signal);
    if (this.failures > 0) await this.backOff(this.failures);
  }

  private backOff(failures: number): Promise<void> {
    return wait(
      backoffMs(Math.min(failures, 30), { ...this.client.retry, maxDelayMs: MAX_RECONNECT_DELAY_MS }),
      this.signal,
    );
  }
}
