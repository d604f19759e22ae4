import { setTimeout as delay } from 'node:timers/promises';
import { type SseEvent, SseParser } from '#testkit';
import { until } from '../../tools/launcher/until';
import type { Client, StoredObject } from './client';

/** The data of a watch's event. */
export interface WatchEvent {
  readonly type: 'PUT' | 'DELETE' | 'BOOKMARK' | 'OVERFLOW' | 'END';
  readonly id?: string;
  readonly commit_seq?: number;
  readonly ts?: string;
  readonly object?: StoredObject;
  readonly reason?: string;
}

export type ReceivedEvent = SseEvent & { readonly event: WatchEvent };

/** The error response to a watch. */
export class WatchRefused extends Error {
  readonly problem: unknown;

  constructor(
    readonly status: number,
    text: string,
  ) {
    super(`${status} ${text}`);
    this.problem = JSON.parse(text);
  }
}

export interface WatchOptions {
  /** The parameters of the URL, such as `?from_commit=1`. */
  readonly search?: string;
  /** Sent as `Last-Event-ID`. */
  readonly after?: number | undefined;
  readonly signal?: AbortSignal;
  /** The stream breaks if it has no event for this long. */
  readonly silenceMs?: number;
  readonly onOpen?: () => void;
}

/** Yields the events of one connection until it ends or breaks. Throws {@link WatchRefused} for an error response. */
export async function* watchEvents(client: Client, options: WatchOptions): AsyncGenerator<ReceivedEvent> {
  const { search, after, signal, silenceMs = 60_000, onOpen } = options;
  const ending = new AbortController();
  const silence = setTimeout(() => ending.abort(), silenceMs);
  try {
    const response = await fetch(client.watchUrl(search), {
      headers: { ...client.authorization, ...(after !== undefined && { 'last-event-id': `${after}` }) },
      signal: signal ? AbortSignal.any([signal, ending.signal]) : ending.signal,
    });
    if (!response.ok || response.body === null)
      throw new WatchRefused(response.status, await response.text());
    onOpen?.();
    const parser = new SseParser();
    for await (const bytes of response.body) {
      silence.refresh();
      for (const sent of parser.push(bytes as Uint8Array))
        yield { ...sent, event: JSON.parse(sent.data) as WatchEvent };
    }
  } finally {
    clearTimeout(silence);
    ending.abort();
  }
}

/** Returns the events of one connection up to the first one for which `isLast` is true. */
export async function readWatch(
  client: Client,
  options: WatchOptions,
  isLast: (received: ReceivedEvent) => boolean,
): Promise<readonly ReceivedEvent[]> {
  const events: ReceivedEvent[] = [];
  for await (const received of watchEvents(client, { signal: AbortSignal.timeout(60_000), ...options })) {
    events.push(received);
    if (isLast(received)) return events;
  }
  throw new Error(`${client.watchUrl(options.search)} ended after ${events.length} events`);
}

interface Connection {
  readonly url: string;
  /** The `Last-Event-ID` of a resumed watch. */
  readonly after: number | undefined;
  readonly events: ReceivedEvent[];
}

/** Pause between two attempts to reach a server that is down. */
const RETRY_MS = 50;
/** A bookmark is sent every 5 s. A stream that is silent for longer belongs to a frozen or disconnected node. */
const SILENCE_MS = 8_000;

/** Watches like a browser's EventSource: when the stream breaks, it resumes with `Last-Event-ID`. Records all events. */
export class Watcher {
  readonly connections: Connection[] = [];
  /** Includes duplicates. An incomplete batch is sent again, so its changes count only once its id has arrived. */
  readonly changes: WatchEvent[] = [];
  /** Positions in the received bookmarks. */
  readonly bookmarks: number[] = [];
  /** The first error response that a retry can't cure, which ends the watch. */
  refused: string | undefined;
  lastEventId: number | undefined;
  private readonly stopping = new AbortController();
  private readonly running: Promise<void>;

  /** A function chooses the client for each connection. */
  constructor(
    private readonly client: Client | (() => Client),
    private readonly search = '',
  ) {
    this.running = this.run();
  }

  /** Resolves when the condition holds, and rejects if the watch is refused before that. */
  async until(event: string, condition: () => boolean): Promise<void> {
    await until(event, () => condition() || this.refused !== undefined);
    if (!condition()) throw new Error(`the watch was rejected: ${this.refused}`);
  }

  async stop(): Promise<void> {
    this.stopping.abort();
    await this.running;
  }

  private async run(): Promise<void> {
    const { signal } = this.stopping;
    while (!signal.aborted && this.refused === undefined) {
      await this.connect().catch((error: unknown) => {
        // After other errors the server is down, or the connection broke. The next attempt resumes.
        if (error instanceof WatchRefused && ![503, 504].includes(error.status)) this.refused = error.message;
      });
      await delay(RETRY_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  private async connect(): Promise<void> {
    const { search, lastEventId: after, stopping } = this;
    const client = typeof this.client === 'function' ? this.client() : this.client;
    const connection: Connection = { url: client.watchUrl(search), after, events: [] };
    const onOpen = (): void => void this.connections.push(connection);
    const options = { search, after, signal: stopping.signal, silenceMs: SILENCE_MS, onOpen };
    const batch: WatchEvent[] = [];
    for await (const received of watchEvents(client, options)) {
      const { event, id } = received;
      connection.events.push(received);
      if (event.type === 'PUT' || event.type === 'DELETE') batch.push(event);
      if (event.type === 'BOOKMARK') this.bookmarks.push(Number(id));
      if (id === undefined) continue;
      this.lastEventId = Number(id);
      this.changes.push(...batch.splice(0));
    }
  }
}
