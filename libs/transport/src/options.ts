import type { Socket } from 'node:net';

import type { MemberId, NodeName } from '#contracts';
import type { Lane, Clock, Random } from '#replication';

/** The identity of a node. The handshake authenticates it with the secret, the certificate or both. */
export interface TransportIdentity {
  /** `undefined` while the node forms a cluster or joins one. At most 255 bytes of UTF-8. */
  readonly clusterId: string | undefined;
  /** `NO_MEMBER` (0) until the cluster has assigned an id. */
  readonly memberId: MemberId;
  /** 128 random bits as 32 lower-case hex digits, generated at the node's first start and stored with its data. */
  readonly incarnation: string;
  /** At most 255 bytes of UTF-8. */
  readonly name: NodeName;
  /** At most 255 bytes of UTF-8. */
  readonly region: string;
}

/** `single` is a connection for one request to an address, in addition to a peer's two links. */
export type LinkLane = Lane | 'single';

/** The identity that a peer claims. It is as trustworthy as the holders of the secret or of a certificate. */
export interface PeerHello extends TransportIdentity {
  readonly lane: LinkLane;
}

/** Certificates and key in PEM format. The authority `ca` must sign only the nodes of this cluster. */
export interface TlsMaterial {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  readonly ca: string | Buffer;
}

/** Needs `secret`, `tls` or both; with both, both are checked. */
export interface TransportCredentials {
  /** Must be long and random: a client that dials a node, or is dialed by one, can attack a short secret offline. */
  readonly secret?: string;
  /** Read at the start and again by {@link Transport.reloadCredentials}. */
  readonly tls?: () => TlsMaterial;
  /** Whether the peer's certificate must name the dialed host. Default: true. */
  readonly tlsCheckHost?: boolean;
}

/** Why a handshake failed. The names are label values of a metric, so they are few and contain no data. */
export const REFUSAL_REASONS = [
  'bad_magic',
  'version',
  'secret',
  'tls',
  'wrong_cluster',
  'unknown_member',
  'stale_incarnation',
  'self',
  'not_ready',
  'timeout',
  'frame_too_large',
  'crc',
  'malformed',
  'too_many',
] as const;
export type RefusalReason = (typeof REFUSAL_REASONS)[number];

/** The host's decision about an authenticated peer. */
export type Admission =
  /** `former`: a removed member. It gets no link, but may send the same requests as a joining node. */
  | { readonly ok: true; readonly former?: boolean }
  | { readonly ok: false; readonly reason: 'wrong_cluster' | 'unknown_member' | 'stale_incarnation' };

export interface TransportLimits {
  /** Largest body of a frame. */
  readonly frameBytes: number;
  /** Bytes queued and not yet accepted by the kernel, per peer and lane; at least `frameBytes` plus 1 KiB. */
  readonly queueBytes: number;
  readonly queueFrames: number;
  /** Concurrent requests of one connection; requests above the limit fail with `overloaded`. */
  readonly inboundRequests: number;
  readonly inboundRequestBytes: number;
  /** Accepted connections whose peer is not authenticated yet; above the limit an old one is closed. */
  readonly unauthenticatedConnections: number;
  /** Accepted connections of lane `single`, which every client with the secret may open. */
  readonly singleConnections: number;
  readonly connectTimeoutMs: number;
  /** Time from a connected socket to an authenticated peer, including TLS. */
  readonly handshakeTimeoutMs: number;
  readonly pingIntervalMs: number;
  /** A connection without traffic for this time is closed. Rounded up to whole ping intervals. */
  readonly silenceTimeoutMs: number;
  /** Time in which a closing connection may still send its queued frames. */
  readonly closeGraceMs: number;
  /** Retry n waits a random time up to `min(backoffMaxMs, backoffMinMs * 2^n)`. */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
}

export const DEFAULT_LIMITS: TransportLimits = {
  frameBytes: 16_777_216,
  queueBytes: 33_554_432,
  queueFrames: 16_384,
  inboundRequests: 4_096,
  inboundRequestBytes: 67_108_864,
  unauthenticatedConnections: 128,
  singleConnections: 64,
  connectTimeoutMs: 2_000,
  handshakeTimeoutMs: 5_000,
  pingIntervalMs: 1_000,
  silenceTimeoutMs: 4_000,
  closeGraceMs: 1_000,
  backoffMinMs: 50,
  backoffMaxMs: 2_000,
};

/** Why a frame was not queued. */
export type DropReason = 'full' | 'not_connected' | 'too_large';
/** Why this side closed an authenticated connection. */
export const FAULT_REASONS = ['crc', 'frame_too_large', 'malformed', 'unexpected_frame', 'silent'] as const;
export type FaultReason = (typeof FAULT_REASONS)[number];

/** Callbacks on the hot path. They must return quickly and must not throw. */
export interface TransportObserver {
  /** Reports the round trip of a ping on the `messages` link in seconds, including time in queues. */
  onRoundTrip?(member: MemberId, seconds: number): void;
  /** Reports a failed handshake. `by` is the side that refused it. */
  onRefused?(reason: RefusalReason, by: 'us' | 'peer'): void;
  onDropped?(member: MemberId, lane: LinkLane, reason: DropReason): void;
  onFault?(reason: FaultReason): void;
  /** Reports a response that arrived after its request had ended. */
  onLateResponse?(member: MemberId): void;
  onBytes?(direction: 'in' | 'out', bytes: number): void;
  /** Reports that an outgoing link was connected or lost. */
  onConnected?(member: MemberId, lane: Lane, connected: boolean): void;
}

export type LogFields = Readonly<Record<string, string | number | undefined>>;

export interface TransportLogger {
  info(message: string, fields: LogFields): void;
  warn(message: string, fields: LogFields): void;
}

export interface TransportOptions {
  /** Port 0 selects a free port. `undefined` for a shard that gets its connections from the node's first one. */
  readonly listen: { readonly host: string; readonly port: number } | undefined;
  /** Takes over a connection for another shard of this node, which passes it to `Transport.adopt`. */
  readonly passToShard?: ((shard: number, socket: Socket) => void) | undefined;
  readonly identity: TransportIdentity;
  readonly credentials: TransportCredentials;
  /**
   * Decides whether to admit an authenticated peer, on both sides of a connection. The host stores the first
   * incarnation of each member id and refuses any other, so that a node that lost its data can't continue as the same
   * member. `setPeers` calls it again for every accepted connection.
   */
  admit(hello: PeerHello): Admission;
  /** Request kinds allowed for nodes that are not members of this cluster; all others are refused. */
  readonly joinKinds?: ReadonlySet<number>;
  /** Handles requests of `joinKinds` from nodes without a member id or cluster id in common. */
  onJoinRequest?(hello: PeerHello, kind: number, body: Uint8Array): Promise<Uint8Array>;
  readonly limits?: Partial<TransportLimits>;
  readonly clock?: Clock;
  readonly random?: Random;
  readonly observer?: TransportObserver;
  readonly logger?: TransportLogger;
  /** The supported protocol versions. Tests set them to simulate an older or newer node. */
  readonly protocolVersions?: { readonly min: number; readonly max: number };
}
