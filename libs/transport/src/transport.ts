import type { Socket } from 'node:net';
import { type MemberId, StateError } from '#contracts';
import {
  shardOf,
  type Lane,
  type Clock,
  type Network,
  type NetworkHandlers,
  type PeerAddress,
  type Random,
} from '#replication';
import { Connection, type ConnectionEvents } from './connection';
import type { TransportContext } from './context';
import { dial } from './dial';
import { FrameType, PROTOCOL_VERSION } from './frame';
import type { FrameSocket } from './frame-socket';
import { encodeHello, encodeRefusal, NONCE_BYTES } from './hello';
import { Listener } from './listener';
import {
  DEFAULT_LIMITS,
  type PeerHello,
  type TransportIdentity,
  type TransportLimits,
  type TransportOptions,
} from './options';
import { PeerLink } from './peer-link';
import { PeerTls } from './peer-tls';
import { shardMark } from './shard-mark';
import { suspensionMeter } from './suspension';

/** The system clocks, timers and event loop. */
/** Enough to keep a link busy until the sender's next turn. */
const BULK_QUEUE_BYTES = 2_097_152;

export const SYSTEM_CLOCK: Clock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  suspendedMs: suspensionMeter(
    () => Date.now(),
    () => performance.now(),
  ),
  after(delayMs, task) {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
  soon: (task) => void setImmediate(task),
};

/** Source of randomness for election timeouts and jitter; not suitable for secrets. */
export const SYSTEM_RANDOM: Random = { below: (bound) => Math.floor(Math.random() * bound) };

/** The links between the nodes of a cluster, over TCP or TLS, and the requests of joining nodes. */
export interface Transport extends Network {
  /** The address at which this node listens. */
  readonly address: { readonly host: string; readonly port: number };
  /**
   * Changes the identity after the node has formed, joined or left a cluster. Closes all links and redials them with
   * the new identity. Connections of lane `single` continue.
   */
  setIdentity(identity: TransportIdentity): void;
  /**
   * Sends a request to an address whose member id is not known yet, over a separate connection. Resolves with the
   * response and the peer's identity. Rejects like {@link Network.request}: with `no_leader` if the request never left
   * this node (peer unreachable or connection refused), with `timeout` if the outcome is unknown.
   */
  requestAddress(
    address: { readonly host: string; readonly port: number },
    kind: number,
    body: Uint8Array,
    options: { readonly timeoutMs: number },
  ): Promise<{ readonly peer: PeerHello; readonly body: Uint8Array }>;
  /** Accepts a connection that the first shard has passed on, and no longer reads. */
  adopt(socket: Socket): void;
  /** Reloads the TLS material for new connections. Throws and keeps the old material if the new one is unusable. */
  reloadCredentials(): void;
}

/**
 * Starts listening. Rejects with the system's error if it cannot listen at the address, and with an `Error` if the
 * options contradict each other or the TLS material is unusable.
 */
export async function openTransport(options: TransportOptions): Promise<Transport> {
  const limits: TransportLimits = { ...DEFAULT_LIMITS, ...options.limits };
  checkOptions(options, limits);
  const { credentials, observer = {} } = options;
  const context: TransportContext = {
    identity: options.identity,
    ready: false,
    credentials,
    tls: credentials.tls && new PeerTls(credentials.tls, credentials.tlsCheckHost ?? true),
    versions: options.protocolVersions ?? { min: PROTOCOL_VERSION, max: PROTOCOL_VERSION },
    limits,
    closeGraceMs: limits.closeGraceMs,
    clock: options.clock ?? SYSTEM_CLOCK,
    random: options.random ?? SYSTEM_RANDOM,
    observer,
    logger: options.logger ?? { info: () => undefined, warn: () => undefined },
    openSockets: new Set(),
    authenticatedAddresses: new Set(),
    onBytes: (direction, bytes) => observer.onBytes?.(direction, bytes),
    admit: (hello) => options.admit(hello),
  };
  let handlers: NetworkHandlers | undefined;
  const inbound = new InboundConnections(context, options, () => handlers);
  const listener = await Listener.open(context, options, (frames, hello, member) =>
    inbound.add(frames, hello, member),
  );
  return new SocketTransport(context, listener, inbound, (set) => (handlers = set));
}

function checkOptions({ credentials, identity }: TransportOptions, limits: TransportLimits): void {
  if (!credentials.secret && credentials.tls === undefined) {
    throw new Error('peer authentication needs a cluster secret or TLS');
  }
  if (limits.queueBytes < limits.frameBytes + 1_024) {
    throw new Error('queueBytes must exceed frameBytes by at least 1 KiB');
  }
  if (limits.frameBytes > 0x7fff_ffff) throw new Error('frameBytes must be below 2^31');
  // Encoding validates the identity now, so that an invalid one prevents the start instead of failing every handshake.
  encodeHello({ ...identity, lane: 'single' }, { min: 1, max: 1 }, new Uint8Array(NONCE_BYTES));
}

const LANES: readonly Lane[] = ['messages', 'bulk'];

class SocketTransport implements Transport {
  private readonly links: Record<Lane, Map<MemberId, PeerLink>> = { messages: new Map(), bulk: new Map() };
  private peers: readonly PeerAddress[] = [];
  private handlers: NetworkHandlers | undefined;
  private closing: Promise<void> | undefined;
  private readonly openDials = new Set<(why: string) => void>();
  private readonly openSingles = new Set<Connection>();

  constructor(
    private readonly context: TransportContext,
    private readonly listener: Listener,
    private readonly inbound: InboundConnections,
    private readonly publishHandlers: (handlers: NetworkHandlers) => void,
  ) {}

  get address(): { readonly host: string; readonly port: number } {
    return this.listener.address;
  }

  setHandlers(handlers: NetworkHandlers): void {
    if (this.handlers !== undefined) throw new Error('setHandlers may be called only once');
    this.handlers = handlers;
    this.publishHandlers(handlers);
    this.context.ready = true;
  }

  send(to: MemberId, kind: number, parts: readonly Uint8Array[], lane: Lane = 'messages'): boolean {
    checkKind(kind);
    const connection = this.links[lane].get(to)?.connection;
    if (connection !== undefined) return connection.send(kind, parts);
    this.context.observer.onDropped?.(to, lane, 'not_connected');
    return false;
  }

  hasBulkRoom(to: MemberId): boolean {
    return (this.links.bulk.get(to)?.connection?.queuedBytes ?? Infinity) < BULK_QUEUE_BYTES;
  }

  flush(): void {
    for (const { queue } of this.context.openSockets) queue.flush();
  }

  request(
    to: MemberId,
    kind: number,
    body: Uint8Array,
    options: { readonly timeoutMs: number; readonly lane?: Lane },
  ): Promise<Uint8Array> {
    checkKind(kind);
    const lane = options.lane ?? 'messages';
    const connection = this.links[lane].get(to)?.connection;
    if (connection !== undefined) return connection.request(kind, body, options.timeoutMs);
    this.context.observer.onDropped?.(to, lane, 'not_connected');
    return Promise.reject(new StateError('no_leader', `member ${to} is not connected`));
  }

  requestAddress(
    address: { readonly host: string; readonly port: number },
    kind: number,
    body: Uint8Array,
    { timeoutMs }: { readonly timeoutMs: number },
  ): Promise<{ readonly peer: PeerHello; readonly body: Uint8Array }> {
    checkKind(kind);
    const { context } = this;
    const deadlineMs = context.clock.monotonicMs() + timeoutMs;
    return new Promise((resolve, reject) => {
      const rejectUnsent = (cause: string): void =>
        reject(new StateError('no_leader', `no request sent to ${address.host}:${address.port}: ${cause}`));
      if (this.closing !== undefined) return rejectUnsent('this node is shutting down');
      const cancel = (cause: string): void => {
        cancelTimer();
        this.openDials.delete(cancel);
        cancelDial();
        rejectUnsent(cause);
      };
      const cancelTimer = context.clock.after(timeoutMs, () => cancel('connecting timed out'));
      this.openDials.add(cancel);
      const cancelDial = dial(context, { ...address, lane: 'single', expected: undefined }, (outcome) => {
        cancelTimer();
        this.openDials.delete(cancel);
        if (!outcome.ok) return rejectUnsent(`${outcome.reason}: ${outcome.detail}`);
        const { frames, hello: peer } = outcome;
        const connection = new Connection(context, frames, 'dialer', peer, {
          onMessage: () => undefined,
          onRequest: () => Promise.reject(new Error('a dialer accepts no requests')),
          onClosed: () => this.openSingles.delete(connection),
        });
        this.openSingles.add(connection);
        const leftMs = Math.max(1, deadlineMs - context.clock.monotonicMs());
        connection
          .request(kind, body, leftMs)
          .then((response) => resolve({ peer, body: response }), reject)
          .finally(() => connection.finish('request completed'));
      });
    });
  }

  setPeers(peers: readonly PeerAddress[]): void {
    if (this.handlers === undefined) throw new Error('call setHandlers before setPeers');
    if (this.closing !== undefined) return;
    const removed = new Set(this.peers.map((peer) => peer.member));
    for (const peer of peers) removed.delete(peer.member);
    this.peers = peers;
    for (const lane of LANES) this.updateLinks(lane);
    this.inbound.retain((hello) => {
      const admission = this.context.admit(hello);
      return !removed.has(hello.memberId) && admission.ok && admission.former !== true;
    }, 'no longer a peer');
  }

  setIdentity(identity: TransportIdentity): void {
    encodeHello({ ...identity, lane: 'single' }, { min: 1, max: 1 }, new Uint8Array(NONCE_BYTES));
    this.context.identity = identity;
    for (const lane of LANES) this.stopLinks(lane, 'the identity changed');
    this.inbound.retain(() => false, 'the identity changed');
    for (const lane of LANES) this.updateLinks(lane);
  }

  connected(to: MemberId): boolean {
    return this.links.messages.get(to)?.connection !== undefined;
  }

  adopt(socket: Socket): void {
    if (this.closing !== undefined) return void socket.destroy();
    socket.write(shardMark(shardOf(this.context.identity.name)));
    this.listener.accept(socket);
  }

  reloadCredentials(): void {
    this.context.tls?.reload();
  }

  close(): Promise<void> {
    this.closing ??= this.closeAll();
    return this.closing;
  }

  private async closeAll(): Promise<void> {
    const cause = 'this node is shutting down';
    const closed = this.listener.close();
    for (const lane of LANES) this.stopLinks(lane, cause);
    for (const cancel of [...this.openDials]) cancel(cause);
    for (const connection of [...this.openSingles]) connection.finish(cause);
    this.inbound.finishAll(cause);
    const { openSockets } = this.context;
    await Promise.all(
      [...openSockets].map(
        ({ socket }) => new Promise<void>((resolve) => socket.once('close', () => resolve())),
      ),
    );
    await closed;
  }

  private updateLinks(lane: Lane): void {
    const links = this.links[lane];
    const wanted = new Map(this.peers.map((peer) => [peer.member, peer]));
    wanted.delete(this.context.identity.memberId);
    for (const [member, link] of [...links]) {
      const peer = wanted.get(member);
      if (peer?.host === link.address.host && peer.port === link.address.port) wanted.delete(member);
      else {
        links.delete(member);
        link.stop('no longer a peer');
      }
    }
    for (const peer of wanted.values()) {
      const link = new PeerLink(this.context, peer, lane, (connected) => {
        this.context.observer.onConnected?.(peer.member, lane, connected);
        if (lane !== 'messages') return;
        if (connected) this.links.bulk.get(peer.member)?.hurry();
        this.handlers?.onPeer(peer.member, connected);
      });
      links.set(peer.member, link);
      link.start();
    }
  }

  private stopLinks(lane: Lane, cause: string): void {
    for (const link of this.links[lane].values()) link.stop(cause);
    this.links[lane].clear();
  }
}

/** Kinds are constants of the host, so one out of range is a bug. */
function checkKind(kind: number): void {
  if (!Number.isInteger(kind) || kind < 0 || kind > 0xffff)
    throw new RangeError(`kind out of range: ${kind}`);
}

/** The accepted connections: the newest one per member and lane, and a bounded number of `single` ones. */
export class InboundConnections {
  private readonly links = new Map<string, Connection>();
  private readonly singles = new Set<Connection>();

  constructor(
    private readonly context: TransportContext,
    private readonly joining: Pick<TransportOptions, 'joinKinds' | 'onJoinRequest'>,
    private readonly handlers: () => NetworkHandlers | undefined,
  ) {}

  /** Takes over the socket of an authenticated peer. */
  add(frames: FrameSocket, hello: PeerHello, member: boolean): void {
    if (hello.lane === 'single' && this.singles.size >= this.context.limits.singleConnections) {
      this.context.observer.onRefused?.('too_many', 'us');
      const body = encodeRefusal('too_many', 'too many open join requests');
      frames.queue.push({ type: FrameType.refusal, kind: 0, correlation: 0 }, [body], body.length);
      frames.finish('refused: too_many');
      return;
    }
    const key = `${hello.memberId} ${hello.lane}`;
    const connection: Connection = new Connection(this.context, frames, 'acceptor', hello, {
      ...(member ? this.memberEvents(hello.memberId) : this.joiningEvents(hello, () => connection)),
      onClosed: () => {
        this.singles.delete(connection);
        if (this.links.get(key) === connection) this.links.delete(key);
      },
    });
    if (hello.lane === 'single') this.singles.add(connection);
    else {
      // A dialer uses one connection at a time, so a second one means that it has abandoned the first.
      this.links.get(key)?.destroy('replaced by a newer connection');
      this.links.set(key, connection);
    }
  }

  /** Closes the links for which `keep` returns false. */
  retain(keep: (hello: PeerHello) => boolean, cause: string): void {
    for (const connection of [...this.links.values()]) {
      if (!keep(connection.peer)) connection.finish(cause);
    }
  }

  finishAll(cause: string): void {
    for (const connection of [...this.links.values(), ...this.singles]) connection.finish(cause);
  }

  private memberEvents(from: MemberId): Omit<ConnectionEvents, 'onClosed'> {
    return {
      onMessage: (kind, body) => this.handlers()?.onMessage(from, kind, body),
      onRequest: async (kind, body) => {
        const handlers = this.handlers();
        if (handlers === undefined) throw new StateError('not_ready', 'the peer is still starting');
        return handlers.onRequest(from, kind, body);
      },
    };
  }

  private joiningEvents(hello: PeerHello, connection: () => Connection): Omit<ConnectionEvents, 'onClosed'> {
    const { joinKinds, onJoinRequest } = this.joining;
    return {
      onMessage: () => connection().fault('unexpected_frame'),
      onRequest: async (kind, body) => {
        if (onJoinRequest === undefined || joinKinds?.has(kind) !== true) {
          throw new StateError('operation_denied', 'only members of this cluster may send this request');
        }
        return onJoinRequest(hello, kind, body);
      },
    };
  }
}
