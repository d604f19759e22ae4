import { CHECK_ENDPOINT, ConnectionError, ProtocolError } from '../errors.js';
import type { OutgoingRequest } from '../transport/transport.js';
import type { OpenStream, Sender } from '../transport/sender.js';
import { reasonOf } from '../transport/waiting.js';
import type { Wait } from '../transport/watchdog.js';
import { wellFormedJson } from '../unicode.js';
import { EventStreamParser, type StreamEvent } from './event-stream.js';
import type { WatchFilter } from './options.js';

/** A watch to open. */
export interface WatchRequest {
  readonly ns: string;
  readonly filter: WatchFilter;
  /** The position to resume after; `undefined` starts with new changes or with the current state. */
  readonly after: number | undefined;
  readonly initial: boolean;
  readonly onRetry?: OutgoingRequest['onRetry'];
}

/** An event as a node sends it. */
export interface WireEvent {
  readonly type: string;
  readonly commit_seq: number;
  readonly last_commit?: number;
  readonly retry_after_ms?: number;
  readonly reason?: string;
  readonly object?: { readonly body: unknown };
  body?: unknown;
}

export interface ReceivedEvent {
  readonly wire: WireEvent;
  /** The position to resume after once the event is processed, if it has one. */
  readonly position: number | undefined;
  /** The characters of its JSON. */
  readonly size: number;
}

/** The events of one watch, until its connection ends. */
export interface WatchStream {
  /** Resolves when a node has accepted the watch. */
  open(request: WatchRequest): Promise<void>;
  /** Waits for events and returns at least one, or `undefined` if the node has closed the stream. */
  read(): Promise<readonly ReceivedEvent[] | undefined>;
  /** Makes the next connection try other nodes first. */
  avoidNode(): void;
  close(): void;
}

export interface ConnectionOptions {
  readonly silenceMs: number;
  readonly maxEventBytes: number;
}

export const CONNECTION_DEFAULTS: ConnectionOptions = {
  silenceMs: 20_000,
  maxEventBytes: 16 * 1024 * 1024,
};

/** A connection that receives events. It reads only on demand, so a slow caller slows down the node. */
export class EventConnection {
  private readonly closeController = new AbortController();
  private readonly onAbort = (): void => this.closeController.abort(this.signal.reason);
  private reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  private stream: OpenStream | undefined;
  private readonly parser: EventStreamParser;

  constructor(
    private readonly sender: Sender,
    private readonly signal: AbortSignal,
    private readonly options: ConnectionOptions,
  ) {
    this.parser = new EventStreamParser(options.maxEventBytes);
    if (signal.aborted) this.onAbort();
    signal.addEventListener('abort', this.onAbort, { once: true });
  }

  /** After the status 204, {@link isEmpty} is set, and there is nothing to read. */
  async open({ headers, ...request }: OutgoingRequest): Promise<void> {
    const accepting = { ...request, headers: { ...headers, accept: 'text/event-stream' } };
    this.stream = await this.sender.open(accepting, this.closeController.signal);
    const { response } = this.stream;
    if (this.isEmpty) return;
    const type = response.headers.get('content-type') ?? '';
    if (!type.startsWith('text/event-stream') || !response.stream) {
      throw new ProtocolError(`the response to a watch is not an event stream; ${CHECK_ENDPOINT}`);
    }
    this.reader = response.stream.getReader();
  }

  get isEmpty(): boolean {
    return this.stream?.response.status === 204;
  }

  /** Waits for events and returns at least one, or `undefined` if the node has closed the stream. */
  async read(): Promise<readonly StreamEvent[] | undefined> {
    const { reader } = this;
    if (this.isEmpty) return undefined;
    if (reader === undefined) throw new Error('the connection must be opened before it is read');
    const { silenceMs } = this.options;
    const watchdog = this.stream?.watchdog;
    for (;;) {
      const wait: Wait = { end: () => undefined };
      const silence = new Promise<never>((_, reject) => (wait.end = reject));
      const timer = setTimeout(
        () => wait.end(new ConnectionError(`no data on the watch connection for ${silenceMs} ms`)),
        silenceMs,
      );
      watchdog?.begin(wait);
      try {
        const { done, value } = await Promise.race([reader.read(), silence]);
        watchdog?.end(wait, true);
        if (done) return undefined;
        const events = this.parser.push(value);
        if (events.length > 0) return events;
      } catch (error) {
        watchdog?.end(wait, false);
        if (this.signal.aborted) throw reasonOf(this.signal);
        if (error instanceof ConnectionError || error instanceof ProtocolError) throw error;
        throw new ConnectionError('the watch connection failed', { cause: error });
      } finally {
        clearTimeout(timer);
      }
    }
  }

  parsed({ data }: StreamEvent): WireEvent {
    let event: unknown;
    try {
      event = this.sender.parseJson(data);
    } catch {
      throw new ProtocolError(`a watch event is not valid JSON; ${CHECK_ENDPOINT}`);
    }
    if (typeof event !== 'object' || event === null || typeof (event as WireEvent).type !== 'string') {
      throw new ProtocolError(`a watch event has no type; ${CHECK_ENDPOINT}`);
    }
    return event as WireEvent;
  }

  avoidNode(): void {
    this.stream?.failed();
  }

  close(): void {
    this.signal.removeEventListener('abort', this.onAbort);
    this.closeController.abort(new Error('the watch connection was closed'));
    // Cancelling an aborted stream may fail, which has no consequences.
    this.reader?.cancel().catch(() => undefined);
  }
}

/** A watch with a connection of its own. */
export class SingleWatch implements WatchStream {
  constructor(private readonly connection: EventConnection) {}

  open({ ns, filter, after, initial, onRetry }: WatchRequest): Promise<void> {
    const { where, prefix, type, tags } = filter;
    const headers: Record<string, string> = after === undefined ? {} : { 'last-event-id': `${after}` };
    const search = new URLSearchParams(initial ? { initial: 'true' } : {});
    const path = (): string => `/v1/${encodeURIComponent(ns)}/watch?${search.toString()}`;
    if (where !== undefined) {
      headers['content-type'] = 'application/json';
      const body = wellFormedJson({ prefix, type, tags, where });
      return this.connection.open({ method: 'POST', path: path(), headers, body, onRetry });
    }
    if (prefix !== undefined) search.set('prefix', prefix);
    if (type !== undefined) search.set('type', type);
    for (const [name, value] of Object.entries(tags ?? {})) search.set(`tag.${name}`, value);
    return this.connection.open({ method: 'GET', path: path(), headers, onRetry });
  }

  async read(): Promise<readonly ReceivedEvent[] | undefined> {
    const events = await this.connection.read();
    return events?.map((event) => ({
      wire: this.connection.parsed(event),
      position: event.id === undefined || !/^\d{1,16}$/.test(event.id) ? undefined : Number(event.id),
      size: event.data.length,
    }));
  }

  avoidNode(): void {
    this.connection.avoidNode();
  }

  close(): void {
    this.connection.close();
  }
}
