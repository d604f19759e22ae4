import {
  connect,
  credsAuthenticator,
  nkeyAuthenticator,
  PermissionViolationError,
  type Msg,
  type NatsConnection,
  type NodeConnectionOptions,
  type Subscription,
} from '@nats-io/transport-node';
import type { BusTopic, WatchBus } from '#replication';
import { Seal } from './seal';

/** The limit of published bytes that the server has not confirmed yet. Further messages are dropped. */
const UNCONFIRMED_BYTES = 16_777_216;
/** Number of published bytes after which a confirmation is requested. */
const CONFIRM_BYTES = 1_048_576;

/**
 * Limits the bytes in flight to a slow NATS server. The NATS client itself would buffer without limit. `confirm`
 * resolves once the server has received everything that was published before the call.
 */
class OutboundFlow {
  private unconfirmed = 0;
  private sinceRequest = 0;

  constructor(private readonly confirm: () => Promise<void>) {}

  /** Returns whether `bytes` may be published now, and if so, counts them as in flight. */
  reserve(bytes: number): boolean {
    if (this.unconfirmed + bytes > UNCONFIRMED_BYTES) return false;
    this.unconfirmed += bytes;
    this.sinceRequest += bytes;
    if (this.sinceRequest < CONFIRM_BYTES) return true;
    const requested = this.sinceRequest;
    this.sinceRequest = 0;
    this.confirm().then(
      () => (this.unconfirmed -= requested),
      () => (this.unconfirmed -= requested),
    );
    return true;
  }
}

/** Credentials of this node. `none` connects without authentication. */
export type NatsCredentials =
  | { readonly kind: 'none' }
  | { readonly kind: 'user'; readonly user: string; readonly password: string }
  | { readonly kind: 'token'; readonly token: string }
  | { readonly kind: 'nkey'; readonly seed: string }
  | { readonly kind: 'creds'; readonly creds: string };

export interface NatsLogger {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
}

export interface NatsBusOptions {
  /** URLs of the NATS servers, without credentials. The node connects to one of them. */
  readonly urls: readonly string[];
  /** The client name in the server's list of connections. */
  readonly name: string;
  readonly clusterId: string;
  /** The cluster secret. Keys derived from it authenticate events. */
  readonly secret: string;
  /** Called when a message is dropped because its MAC is missing or wrong. */
  readonly onForged: () => void;
  readonly credentials: NatsCredentials;
  /** Paths of PEM files. TLS is used if a URL requires it or a file is given. */
  readonly tls?: { readonly caPath?: string; readonly certPath?: string; readonly keyPath?: string };
  readonly logger: NatsLogger;
}

interface Subscriber {
  readonly subject: string;
  readonly onMessage: (message: Uint8Array) => void;
  subscription: Subscription | undefined;
  /** Whether the server denied the subscription on this connection. */
  refused: boolean;
}

const DEFAULT_PLACEMENT = 'default';
/**
 * A subject of a placement that doesn't exist. A connection that may subscribe to it may subscribe to every
 * placement.
 */
const PROBE_SUBJECT = 'elsewhere.probe';
const RECONNECT_MS = 250;
const PING_MS = 5_000;
const MISSED_PINGS = 2;
const CONNECT_TIMEOUT_MS = 5_000;
const CLOSE_GRACE_MS = 1_000;

/**
 * The bus for watch events on core NATS, without queue groups or JetStream. Connects and reconnects indefinitely.
 * Each message carries a MAC; a message without a valid MAC is dropped.
 *
 * Events of a region-pinned placement are published only if the server denies this connection a subject of another
 * placement. Otherwise, clients in other regions might be able to receive them.
 */
export class NatsBus implements WatchBus {
  private connection: NatsConnection | undefined;
  private isConnected = false;
  /** Whether the server restricts this connection to its own placements; `undefined` until that is tested. */
  private isConfined: boolean | undefined;
  private readonly subscribers = new Set<Subscriber>();
  private readonly refusedPlacements = new Set<string>();
  private flow = new OutboundFlow(() => Promise.resolve());
  private notifyChange: () => void = () => undefined;
  private closing = false;
  /** The last logged reason for a missing connection. */
  private loggedReason: string | undefined;

  private readonly seal: Seal;

  private constructor(private readonly options: NatsBusOptions) {
    this.seal = new Seal(options.secret);
  }

  /** Returns immediately and connects in the background. */
  static open(options: NatsBusOptions): NatsBus {
    const bus = new NatsBus(options);
    void bus.stayConnected();
    return bus;
  }

  get state(): 'connected' | 'degraded' {
    return this.isConnected ? 'connected' : 'degraded';
  }

  carries(placement: string): boolean {
    if (!this.isConnected || this.refusedPlacements.has(placement)) return false;
    return placement === DEFAULT_PLACEMENT || this.isConfined === true;
  }

  publish(topic: BusTopic, message: Uint8Array): boolean {
    const { connection } = this;
    if (connection === undefined || !this.carries(topic.placement)) return false;
    const subject = this.subjectOf(topic);
    const sealed = this.seal.close(subject, message);
    const maxBytes = connection.info?.max_payload ?? 0;
    if (sealed.length > maxBytes || !this.flow.reserve(sealed.length)) return false;
    try {
      connection.publish(subject, sealed);
      return true;
    } catch (error) {
      // A message that fits is only refused while the connection is closing.
      this.options.logger.warn({ err: error }, 'NATS connection is closing; watch event dropped');
      return false;
    }
  }

  subscribe(topic: BusTopic, onMessage: (message: Uint8Array) => void): () => void {
    const subscriber: Subscriber = {
      subject: this.subjectOf(topic),
      onMessage,
      subscription: undefined,
      refused: false,
    };
    this.subscribers.add(subscriber);
    this.listen(subscriber, topic.placement);
    return () => {
      this.subscribers.delete(subscriber);
      this.unsubscribe(subscriber);
    };
  }

  onChange(listener: () => void): void {
    this.notifyChange = listener;
  }

  async close(): Promise<void> {
    this.closing = true;
    this.isConnected = false;
    const { connection } = this;
    if (connection === undefined) return;
    const timeout = new Promise<void>((resolve) => setTimeout(resolve, CLOSE_GRACE_MS).unref());
    await Promise.race([connection.close(), timeout]).catch(() => undefined);
  }

  private async stayConnected(): Promise<void> {
    while (!this.closing) {
      try {
        const connection = await connect(this.connectionOptions());
        if (this.closing) return await connection.close();
        this.connection = connection;
        this.flow = new OutboundFlow(() => connection.flush());
        void this.watchStatus(connection);
        await this.connected();
        // The client reconnects automatically. After an error that it considers permanent, it closes the connection,
        // and the loop opens a new one.
        const error = await connection.closed();
        if (!this.closing) this.disconnected(error);
      } catch (error) {
        this.logUnreachable(error);
      }
      await new Promise<void>((resolve) => setTimeout(resolve, RECONNECT_MS).unref());
    }
  }

  /**
   * Logs why there is no connection. Logs again only if the reason changes, because the node retries several times
   * per second.
   */
  private logUnreachable(error: unknown): void {
    const reason = error instanceof Error ? error.message : String(error);
    if (reason === this.loggedReason) return;
    this.loggedReason = reason;
    // Only the message: TLS errors contain whole certificates.
    this.options.logger.warn({ reason }, 'NATS unreachable; falling back to peer links');
  }

  private async watchStatus(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status()) {
      if (this.closing || this.connection !== connection) return;
      if (status.type === 'disconnect') this.disconnected();
      else if (status.type === 'reconnect') void this.connected();
      else if (status.type === 'error') this.reportedError(status.error);
    }
  }

  private reportedError(error: Error): void {
    if (!(error instanceof PermissionViolationError)) {
      return this.options.logger.warn({ reason: error.message }, 'NATS server reported an error');
    }
    const placement = placementIn(error.subject);
    if (error.subject !== `${this.prefix()}.${PROBE_SUBJECT}`) this.refused(placement, error);
  }

  /** Stops using NATS for a placement until the next connection, and logs that once. */
  private refused(placement: string, { message: reason }: Error): void {
    if (this.refusedPlacements.has(placement)) return;
    this.refusedPlacements.add(placement);
    this.options.logger.warn(
      { reason, placement },
      'NATS denied a subject; watch events of this placement use peer links',
    );
    this.notifyChange();
  }

  private async connected(): Promise<void> {
    const { connection } = this;
    if (connection === undefined) return;
    this.isConfined = undefined;
    this.refusedPlacements.clear();
    this.isConnected = true;
    this.loggedReason = undefined;
    for (const subscriber of this.subscribers) {
      // The client renews its subscriptions when it reconnects, but a new connection has none.
      if (subscriber.subscription?.isClosed() === false && !subscriber.refused) continue;
      subscriber.refused = false;
      this.listen(subscriber, placementIn(subscriber.subject));
    }
    this.options.logger.info({ server: connection.getServer() }, 'NATS connected');
    this.notifyChange();
    await this.testPermissions(connection).catch(() => undefined);
    this.notifyChange();
  }

  private disconnected(error?: unknown): void {
    if (this.isConnected) {
      this.options.logger.warn({ err: error }, 'NATS disconnected; falling back to peer links');
    }
    this.isConnected = false;
    this.isConfined = undefined;
    this.notifyChange();
  }

  /** Tests whether this connection may subscribe to events of a placement that it doesn't belong to. */
  private async testPermissions(connection: NatsConnection): Promise<void> {
    let refused = false;
    const subject = `${this.prefix()}.${PROBE_SUBJECT}`;
    const subscription = connection.subscribe(subject, {
      callback: (error) => {
        refused ||= error !== null;
      },
    });
    await connection.flush();
    this.isConfined = refused;
    if (!refused) subscription.unsubscribe();
  }

  private listen(subscriber: Subscriber, placement: string): void {
    const { connection } = this;
    if (connection === undefined || !this.isConnected) return;
    const callback = (error: Error | null, message: Msg): void => {
      if (error === null) {
        const opened = this.seal.open(message.subject, message.data);
        return opened === undefined ? this.options.onForged() : subscriber.onMessage(opened);
      }
      subscriber.refused = true;
      this.refused(placement, error);
    };
    subscriber.subscription = connection.subscribe(subscriber.subject, { callback });
  }

  private unsubscribe({ subscription }: Subscriber): void {
    if (subscription !== undefined && !subscription.isClosed()) subscription.unsubscribe();
  }

  private prefix(): string {
    return `agentstate.${this.options.clusterId}`;
  }

  /** The suffix separates authenticated messages from those of earlier versions, which have no MAC. */
  private subjectOf({ placement, key }: BusTopic): string {
    return `${this.prefix()}.${placement}.${key}-2`;
  }

  private connectionOptions(): NodeConnectionOptions {
    const { urls, name, credentials, tls } = this.options;
    const usesTls = tls !== undefined || urls.some((url) => url.startsWith('tls:'));
    return {
      servers: urls.map((url) => url.replace(/^tls:/, 'nats:')),
      name,
      noEcho: true,
      noAsyncTraces: true,
      maxReconnectAttempts: -1,
      reconnectTimeWait: RECONNECT_MS,
      ignoreAuthErrorAbort: true,
      pingInterval: PING_MS,
      maxPingOut: MISSED_PINGS,
      timeout: CONNECT_TIMEOUT_MS,
      ...(usesTls && { tls: { caFile: tls?.caPath, certFile: tls?.certPath, keyFile: tls?.keyPath } }),
      ...(credentials.kind === 'user' && { user: credentials.user, pass: credentials.password }),
      ...(credentials.kind === 'token' && { token: credentials.token }),
      ...(credentials.kind === 'creds' && {
        // The client's parser needs LF at the end of every line.
        authenticator: credsAuthenticator(Buffer.from(`${credentials.creds.replaceAll('\r', '')}\n`)),
      }),
      ...(credentials.kind === 'nkey' && {
        authenticator: nkeyAuthenticator(new TextEncoder().encode(credentials.seed)),
      }),
    };
  }
}

function placementIn(subject: string): string {
  return subject.split('.')[2] ?? '';
}
