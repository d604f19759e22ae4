import { ApiError, ConnectionError } from '../errors.js';
import type { Sender } from '../transport/sender.js';
import { reasonOf, wait } from '../transport/waiting.js';
import { wellFormedJson } from '../unicode.js';
import {
  type ConnectionOptions,
  EventConnection,
  type ReceivedEvent,
  type WatchRequest,
  type WatchStream,
} from './connection.js';

/** The most watches that a node accepts over one connection. */
const MAX_WATCHES = 100;
/** Watches that start within this time are opened together. */
const GATHER_MS = 5;
/** The longest time that a new watch waits for the initial states of others. */
const MAX_LOADING_MS = 10_000;
/** Limits of the events that a program has not read yet. Beyond them, its watch gets its own connection. */
const MAX_QUEUED_EVENTS = 10_000;
const MAX_QUEUED_CHARACTERS = 16 * 1024 * 1024;
/** Number of unread events from which on the programs get time to read before more are received. */
const MANY_QUEUED_EVENTS = 500;

/** The type of the event that marks a new connection, which may repeat events. */
export const RECONNECTED = 'RECONNECTED';
/** The type of the last event of a watch that must continue on its own connection. */
export const SEPARATED = 'SEPARATED';

/**
 * All watches of a client over one connection (`POST /v1/watch`), because browsers open at most six connections to a
 * host. When a watch is added, a new connection with all watches replaces the current one. Each watch then resumes after
 * its last position, and repeated events are dropped as after any other reconnect.
 */
export class SharedConnection {
  private readonly watches = new Map<string, SharedWatch>();
  private connection: EventConnection | undefined;
  private names = 0;
  private isStale = false;
  private isUpdating = false;

  constructor(
    private readonly sender: Sender,
    private readonly options: ConnectionOptions,
  ) {}

  get isFull(): boolean {
    return this.watches.size >= MAX_WATCHES;
  }

  watch(signal: AbortSignal): WatchStream {
    return new SharedWatch(`${(this.names++).toString(36)}`, this, signal);
  }

  /** @internal */
  add(watch: SharedWatch): void {
    this.watches.set(watch.name, watch);
    void this.update();
  }

  /** @internal */
  remove(watch: SharedWatch): void {
    if (this.watches.get(watch.name) !== watch) return;
    this.watches.delete(watch.name);
    if (this.watches.size === 0) this.disconnect();
  }

  /** @internal */
  avoidNode(): void {
    this.connection?.avoidNode();
  }

  private disconnect(): void {
    this.connection?.close();
    this.connection = undefined;
  }

  /**
   * Opens connections until one has exactly the current watches. Each connection sends incomplete initial states again,
   * so they get some time to complete first.
   */
  private async update(): Promise<void> {
    this.isStale = true;
    if (this.isUpdating) return;
    this.isUpdating = true;
    const loadUntilMs = Date.now() + MAX_LOADING_MS;
    while (this.isStale && this.watches.size > 0) {
      await wait(GATHER_MS);
      if (Date.now() < loadUntilMs && [...this.watches.values()].some(({ isLoading }) => isLoading)) continue;
      this.isStale = false;
      await this.reconnect();
    }
    this.isUpdating = false;
  }

  private async reconnect(): Promise<void> {
    const watches = [...this.watches.values()];
    if (watches.length === 0) return;
    const connection = new EventConnection(this.sender, new AbortController().signal, this.options);
    const headers = { 'content-type': 'application/json' };
    const body = wellFormedJson({ watches: watches.map((watch) => watch.request()) });
    const onRetry = (error: unknown): void => watches.forEach((watch) => watch.retried(error));
    try {
      await connection.open({ method: 'POST', path: '/v1/watch', headers, body, onRetry });
    } catch (error) {
      connection.close();
      const rejected = watches[rejectedIndex(error)];
      // The other watches, and those of the current connection, continue.
      if (rejected !== undefined) this.isStale = true;
      for (const watch of rejected === undefined ? watches.filter(({ isOpen }) => !isOpen) : [rejected]) {
        watch.fail(error);
        this.watches.delete(watch.name);
      }
      return;
    }
    this.disconnect();
    if (this.watches.size === 0) return connection.close();
    this.connection = connection;
    for (const watch of watches) watch.connected();
    void this.follow(connection);
  }

  private async follow(connection: EventConnection): Promise<void> {
    let failure: unknown = new ConnectionError('the node closed the watch connection');
    try {
      for (let events = await connection.read(); events !== undefined; events = await connection.read()) {
        if (this.connection !== connection) return;
        for (const event of events) {
          const wire = connection.parsed(event);
          const position = event.id === undefined ? undefined : wire.commit_seq;
          const watch = this.watches.get(event.event);
          if (watch !== undefined) watch.receive({ wire, position, size: event.data.length });
          // A watch that has ended still causes traffic.
          else if (!this.isUpdating) void this.update();
        }
        if ([...this.watches.values()].some(({ isBehind }) => isBehind)) await wait(0);
      }
    } catch (error) {
      failure = error;
    }
    if (this.connection !== connection) return;
    connection.avoidNode();
    this.disconnect();
    for (const watch of this.watches.values()) {
      if (!watch.isOpen) continue;
      watch.fail(failure);
      this.watches.delete(watch.name);
    }
  }
}

/** Returns the index of the watch that an error response names, or -1. */
function rejectedIndex(error: unknown): number {
  const field = error instanceof ApiError ? error.problem.errors?.[0]?.field : undefined;
  const index = /^watches\[(\d+)\]/.exec(field ?? '')?.[1];
  return index === undefined ? -1 : Number(index);
}

/** One watch of a shared connection. It holds the events that the program has not read yet. */
class SharedWatch implements WatchStream {
  /** Whether the current connection has this watch. */
  isOpen = false;
  private wanted: WatchRequest | undefined;
  private queue: ReceivedEvent[] = [];
  private queuedCharacters = 0;
  private failure: { readonly error: unknown } | undefined;
  private wake: () => void = () => undefined;
  private readonly onAbort = (): void => this.fail(reasonOf(this.signal));

  constructor(
    readonly name: string,
    private readonly shared: SharedConnection,
    private readonly signal: AbortSignal,
  ) {}

  /** Whether a connection has this watch, but has not sent a position for it yet. */
  get isLoading(): boolean {
    return this.isOpen && this.wanted?.after === undefined;
  }

  get isBehind(): boolean {
    return this.queue.length > MANY_QUEUED_EVENTS;
  }

  async open(request: WatchRequest): Promise<void> {
    this.wanted = request;
    this.signal.addEventListener('abort', this.onAbort, { once: true });
    if (this.signal.aborted) this.onAbort();
    else this.shared.add(this);
    while (!this.isOpen && this.failure === undefined) await this.change();
    if (this.failure !== undefined) throw this.failure.error;
  }

  async read(): Promise<readonly ReceivedEvent[] | undefined> {
    while (this.queue.length === 0) {
      if (this.failure !== undefined) throw this.failure.error;
      await this.change();
    }
    const events = this.queue;
    this.queue = [];
    this.queuedCharacters = 0;
    return events;
  }

  avoidNode(): void {
    // The shared connection does this when it fails.
  }

  close(): void {
    this.signal.removeEventListener('abort', this.onAbort);
    this.shared.remove(this);
  }

  /** Returns this watch for a new connection, which resumes after the last position. */
  request(): object {
    const { ns, filter, after, initial } = this.wanted!;
    const { prefix, type, tags, where } = filter;
    // Without a position, the new connection starts over, so events of the current one must not follow.
    if (after === undefined) this.isOpen = false;
    return { name: this.name, ns, filter: { prefix, type, tags, where }, after, initial };
  }

  retried(error: unknown): void {
    if (!this.isOpen) this.wanted?.onRetry?.(error);
  }

  connected(): void {
    this.isOpen = true;
    this.push(markerOf(RECONNECTED));
  }

  receive(event: ReceivedEvent): void {
    const { wire, position } = event;
    // These events end the connection, and all its watches resume.
    if (!this.isOpen || wire.type === 'END' || wire.type === 'OVERFLOW') return;
    if (position !== undefined) this.wanted = { ...this.wanted!, after: position, initial: false };
    this.queuedCharacters += event.size;
    this.push(event);
    if (this.queue.length <= MAX_QUEUED_EVENTS && this.queuedCharacters <= MAX_QUEUED_CHARACTERS) return;
    this.push(markerOf(SEPARATED));
    this.isOpen = false;
    this.shared.remove(this);
  }

  fail(error: unknown): void {
    this.isOpen = false;
    this.failure ??= { error };
    this.wake();
  }

  private push(event: ReceivedEvent): void {
    this.queue.push(event);
    this.wake();
  }

  private change(): Promise<void> {
    return new Promise((resolve) => (this.wake = resolve));
  }
}

const markerOf = (type: string): ReceivedEvent => ({
  wire: { type, commit_seq: 0 },
  position: undefined,
  size: 0,
});
