import { createHash, randomBytes } from 'node:crypto';
import { NO_MEMBER, memberId, type MemberId, type NodeName } from '#contracts';
import {
  COMMAND_LEVEL,
  Formation,
  KINDS_BEFORE_MEMBERSHIP,
  KnownUnderAnotherDisk,
  NO_PEERS,
  PeerKind,
  StateCorruption,
  hasOtherNodes,
  join,
  knownMembers,
  shardName,
  type Introductions,
  type Network,
  type Node,
  type NodeIdentity,
  type BackupPort,
  type DerivedData,
} from '#replication';
import {
  DEFAULT_LIMITS,
  openTransport,
  SYSTEM_CLOCK,
  type Admission,
  type PeerHello,
  type TlsMaterial,
  type Transport,
  type TransportCredentials,
} from '#transport';
import { type ServerConfig, StartError } from '../config';
import { ReloadingTls } from '../http/tls';
import type { SharedPeerPort } from '../shards/shard-settings';
import { type Storage, type StorageContext, isClustered } from '../storage';
import type { Tracing } from '../telemetry/tracing';

/** The links of a node to its peers, and its identity on them. */
export interface PeerNetwork extends SharedPeerPort {
  readonly network: Network;
  /** Undefined on a single node. */
  readonly introductions: Introductions | undefined;
  readonly identity: NodeIdentity;
  /** Passes the running node, which decides from then on which peers are admitted. */
  serve(node: Node): void;
}

export interface NodeContext extends StorageContext {
  readonly storage: Storage;
  readonly backups?: BackupPort | undefined;
  readonly derived?: DerivedData | undefined;
  readonly tracing?: Tracing | undefined;
}

const DEVELOPMENT_SECRET = 'agentstate-development';

/**
 * Opens the links to other nodes and determines the identity of this node. Without a stored identity, the node forms a
 * cluster with `CLUSTER_NODES` or joins an existing one; after its corrupt data was quarantined, it rejoins. Waits
 * indefinitely and reports the pending step.
 */
export async function connectPeers(context: NodeContext): Promise<PeerNetwork> {
  const { config, storage, lifecycle, shards } = context;
  const { identities, quarantine } = storage;
  const known = await identities.load();
  if (known !== undefined && known.name !== shardName(config.nodeId, shards.own)) {
    throw new StartError(
      `NODE_ID=${config.nodeId}, but DATA_DIR=${config.dataDir} belongs to node ${known.name}. Set NODE_ID=${known.name}, or choose another folder.`,
    );
  }
  if (known === undefined && (await identities.isUsed())) {
    throw new StateCorruption(config.dataDir, 'the file node.json, which identifies the node, is missing');
  }
  const clustered =
    isClustered(config) || quarantine.peers !== undefined || (known !== undefined && hasOtherNodes(known));
  if (clustered && config.hasTestClock) {
    throw new StartError(
      `TEST_CLOCK=true needs a lone node, but DATA_DIR=${config.dataDir} belongs to a cluster. Remove it, or choose another folder.`,
    );
  }
  const peers =
    clustered || shards.own > 0
      ? await openLinks(context, known, shards.start?.peers.ownSecret)
      : await singleNodeNetwork(context, known);
  lifecycle.startingOn = 'loading the data';
  return peers;
}

/** The network of a single node, which has links only between its shards. */
async function singleNodeNetwork(
  context: NodeContext,
  known: NodeIdentity | undefined,
): Promise<PeerNetwork> {
  const { config, storage, shards } = context;
  const identity = known ?? singleNodeIdentity(config);
  if (known === undefined) await storage.identities.save(identity);
  if (shards.areSeveral) return openLinks(context, identity, randomBytes(32).toString('hex'));
  const address = { host: '127.0.0.1', port: config.peerPort };
  return {
    network: NO_PEERS,
    introductions: undefined,
    identity,
    address,
    local: address,
    ownSecret: undefined,
    serve: () => undefined,
  };
}

function singleNodeIdentity({ nodeId, region, peerPort: port, homeGroups }: ServerConfig): NodeIdentity {
  const name = nodeId as NodeName;
  const incarnation = randomBytes(16).toString('hex');
  const member = memberId(1);
  return {
    clusterId: randomBytes(16).toString('hex'),
    member,
    name,
    incarnation,
    founders: [{ member, name, region, host: '127.0.0.1', port, incarnation, commandLevel: COMMAND_LEVEL }],
    founder: true,
    begun: false,
    homeGroups,
  };
}

async function openLinks(
  context: NodeContext,
  known: NodeIdentity | undefined,
  ownSecret: string | undefined,
): Promise<PeerNetwork> {
  const onLoopback = {
    peerHost: '127.0.0.1',
    peerPort: 0,
    peerTls: undefined,
    clusterSecret: ownSecret,
    clusterNodes: [],
  };
  const config = { ...context.config, ...(ownSecret !== undefined && onLoopback) };
  const introduction = new PeerIntroduction({ ...context, config });
  try {
    return { ...(await introduction.open(known)), ownSecret };
  } catch (error) {
    await introduction.close();
    throw error;
  }
}

class PeerIntroduction {
  private transport: Transport | undefined;
  private tls: ReloadingTls | undefined;
  private formation: Formation | undefined;
  private identity: NodeIdentity | undefined;
  private node: Node | undefined;
  private closed = false;

  constructor(private readonly context: NodeContext) {}

  async open(known: NodeIdentity | undefined): Promise<Omit<PeerNetwork, 'ownSecret'>> {
    const { config, logger, shards } = this.context;
    const incarnation = known?.incarnation ?? (await this.context.storage.identities.incarnation());
    this.identity = known;
    this.formation = this.newFormation(incarnation);
    const listenHost = config.peerHost ?? (config.devMode ? '127.0.0.1' : '0.0.0.0');
    const transport = await openTransport({
      listen: shards.own === 0 ? { host: listenHost, port: config.peerPort } : undefined,
      passToShard:
        shards.own === 0 && shards.areSeveral ? (shard, socket) => shards.passPeer(shard, socket) : undefined,
      identity: this.transportIdentity(incarnation),
      credentials: this.credentials(),
      limits: {
        unauthenticatedConnections: Math.min(
          DEFAULT_LIMITS.unauthenticatedConnections,
          config.files.pendingSockets,
        ),
      },
      admit: (hello) => this.admit(hello),
      joinKinds: new Set(KINDS_BEFORE_MEMBERSHIP),
      onJoinRequest: (hello, kind, body) => this.handleJoinRequest(hello, kind, body),
      observer: {
        onRoundTrip: (member, seconds) => this.context.metrics.peerAnswered(this.nameOf(member), seconds),
        onRefused: (reason) => this.context.metrics.peerRefused(reason),
        onFault: (reason) => this.context.metrics.peerFaulted(reason),
      },
      logger: {
        info: (what, fields) => logger.info(fields, what),
        // While a cluster forms, some nodes become members slightly earlier than others, which is normal.
        warn: (what, fields) =>
          known === undefined && fields['reason'] === 'unknown_member'
            ? logger.debug(fields, what)
            : logger.warn(fields, what),
      },
    }).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EADDRINUSE' && error.code !== 'EACCES') throw error;
      throw new StartError(
        `cannot listen on ${listenHost}:${config.peerPort} (${error.code}). Change PEER_PORT or PEER_HOST.`,
      );
    });
    this.transport = transport;
    shards.acceptors.peer = (socket) => transport.adopt(socket);
    this.tls?.follow(
      { logger, certificateLoaded: (use, seconds) => this.context.metrics.certificateLoaded(use, seconds) },
      () => transport.reloadCredentials(),
    );
    if (this.identity === undefined) {
      this.identity = await this.acquireIdentity(incarnation, transport);
      await this.context.storage.identities.save(this.identity);
      if (this.context.storage.quarantine.peers !== undefined) await this.context.storage.quarantine.finish();
      transport.setIdentity(this.transportIdentity(incarnation));
    }
    return {
      network: transport,
      introductions: this.joinContext(transport).introductions,
      identity: this.identity,
      ...this.addresses(transport),
      serve: (node) => {
        this.node = node;
      },
    };
  }

  async close(): Promise<void> {
    this.closed = true;
    this.tls?.close();
    await this.transport?.close();
  }

  private async acquireIdentity(incarnation: string, transport: Transport): Promise<NodeIdentity> {
    const { formation } = this;
    const { config, shards } = this.context;
    if (formation !== undefined) {
      try {
        return await formation.run();
      } catch (error) {
        if (!(error instanceof KnownUnderAnotherDisk)) throw error;
        this.context.logger.warn(`${error.message}; requesting to replace it as a new member`);
      }
    }
    this.context.lifecycle.startingOn = 'waiting to join the cluster';
    const name = shardName(config.nodeId, shards.own);
    const others = config.clusterNodes.filter((node) => node.name !== name);
    const { address, local } = this.addresses(transport);
    return join(
      { name, incarnation, region: config.region, ...address, httpUrl: '', shards: announcedShards(config) },
      shards.own > 0
        ? [local]
        : [...config.clusterJoin, ...others, ...(this.context.storage.quarantine.peers ?? [])],
      this.joinContext(transport),
    );
  }

  private joinContext(transport?: Transport): Parameters<typeof join>[2] {
    return {
      introductions: {
        ask: async (address, kind, body, options) => {
          const through = transport ?? this.transport;
          if (through === undefined) throw new Error('peer links are not open yet');
          return (await through.requestAddress(address, kind, body, options)).body;
        },
      },
      clock: SYSTEM_CLOCK,
      onProgress: (what) => this.context.logger.info(what),
      onConflict: (what) => {
        this.context.lifecycle.startingOn = `waiting to join the cluster: ${what}`;
        this.context.logger.warn(this.context.lifecycle.startingOn);
      },
      stopped: () => this.closed,
    };
  }

  private newFormation(incarnation: string): Formation | undefined {
    const { clusterNodes, nodeId, clusterJoin, homeGroups } = this.context.config;
    if (clusterNodes.length === 0 || clusterJoin.length > 0 || this.context.shards.own > 0) return undefined;
    // A node whose data was quarantined belonged to a cluster. It must not form a new one with other empty nodes.
    if (this.context.storage.quarantine.peers !== undefined) return undefined;
    if (!clusterNodes.some(({ name }) => name === nodeId)) {
      throw new StartError(
        `CLUSTER_NODES does not contain this node (NODE_ID=${nodeId}). Add it. Example: CLUSTER_NODES=${nodeId}=127.0.0.1:7400@local`,
      );
    }
    const context = this.joinContext();
    return new Formation({
      ...context,
      onProgress: (what) => {
        context.onProgress(what);
        this.context.lifecycle.startingOn = what;
      },
      name: nodeId as NodeName,
      incarnation,
      homeGroups,
      nodes: clusterNodes.map((node) => ({ ...node, name: node.name as NodeName })),
      digest: (bytes) => createHash('sha256').update(bytes).digest('hex'),
    });
  }

  private transportIdentity(incarnation: string): Parameters<Transport['setIdentity']>[0] {
    const { nodeId, region } = this.context.config;
    return {
      clusterId: this.identity?.clusterId,
      memberId: this.identity?.member ?? NO_MEMBER,
      incarnation,
      name: shardName(nodeId, this.context.shards.own),
      region,
    };
  }

  private admit(hello: PeerHello): Admission {
    // A node that is not a member yet may only send join requests, which the transport enforces.
    const clusterId = this.identity?.clusterId;
    if (clusterId === undefined || hello.clusterId === undefined || hello.memberId === NO_MEMBER) {
      return { ok: true };
    }
    if (hello.clusterId !== clusterId) return { ok: false, reason: 'wrong_cluster' };
    switch (this.node?.knows(hello) ?? this.knowsFounder(hello)) {
      case 'known':
        return { ok: true };
      case 'former':
        return { ok: true, former: true };
      case 'unknown':
        return { ok: false, reason: 'unknown_member' };
      case 'stale':
        return { ok: false, reason: 'stale_incarnation' };
    }
  }

  private knowsFounder(hello: PeerHello): 'known' | 'unknown' | 'stale' {
    const founder =
      this.identity && knownMembers(this.identity).find(({ member }) => member === hello.memberId);
    if (founder === undefined) return 'unknown';
    return founder.incarnation === hello.incarnation ? 'known' : 'stale';
  }

  private nameOf(member: MemberId): string {
    const known =
      this.node?.directory.nodes.get(member) ??
      this.identity?.founders.find((founder) => founder.member === member);
    return known?.name ?? `member-${member}`;
  }

  private handleJoinRequest(hello: PeerHello, kind: number, body: Uint8Array): Promise<Uint8Array> {
    if (kind === PeerKind.form && this.formation !== undefined) {
      return Promise.resolve(this.formation.answer(body, this.identity));
    }
    if (kind !== PeerKind.form && this.node !== undefined) return this.node.answerStranger(kind, body);
    return Promise.reject(new Error(`${hello.name} sent a request that this node cannot handle yet`));
  }

  private credentials(): TransportCredentials {
    this.tls = peerTls(this.context.config);
    return credentials(this.context.config, this.tls);
  }

  private addresses(transport: Transport): Pick<SharedPeerPort, 'address' | 'local'> {
    const { config, shards } = this.context;
    if (shards.start !== undefined) return shards.start.peers;
    const { peerHost, clusterNodes, nodeId } = config;
    const host = peerHost ?? clusterNodes.find(({ name }) => name === nodeId)?.host ?? '127.0.0.1';
    const { port } = transport.address;
    // A certificate is only valid for the advertised name.
    const localHost = peerHost === undefined && this.tls === undefined ? '127.0.0.1' : host;
    return { address: { host, port }, local: { host: localHost, port } };
  }
}

export const announcedShards = ({ shards }: ServerConfig): number | undefined =>
  shards > 1 ? shards : undefined;

function peerTls({ peerTls: files }: ServerConfig): ReloadingTls | undefined {
  if (files === undefined) return undefined;
  if (files.clientCaPath === undefined) {
    throw new StartError(
      'PEER_TLS_CLIENT_CA_PATH is not set. Without it, peers would accept any certificate. Example: PEER_TLS_CLIENT_CA_PATH=/etc/tls/ca.pem',
    );
  }
  return new ReloadingTls(files, 'peers');
}

function peerMaterial({ material }: ReloadingTls): TlsMaterial {
  const { ca } = material;
  if (ca === undefined) throw new Error('peer TLS has no certificate authority');
  return { ...material, ca };
}

/** The shared secret of the cluster; `undefined` if its nodes authenticate only by certificate. */
export function clusterSecret({
  clusterSecret: secret,
  devMode,
  peerTls: files,
}: ServerConfig): string | undefined {
  return secret ?? (devMode && files === undefined ? DEVELOPMENT_SECRET : undefined);
}

function credentials(config: ServerConfig, tls: ReloadingTls | undefined): TransportCredentials {
  const secret = clusterSecret(config);
  if (secret === undefined && tls === undefined) {
    throw new StartError(
      `${config.clusterSecretAbsence}. Nodes use the secret to authenticate each other. Example: CLUSTER_SECRET="$(openssl rand -hex 32)"`,
    );
  }
  return tls === undefined ? { secret } : { secret, tls: () => peerMaterial(tls) };
}
