import type { MemberId } from '#contracts';
import type { Clock, Network } from '../ports';
import { decodeBody, encodeBody } from '../protocol/json-bodies';
import { COMMAND_LEVEL } from '../protocol/levels';
import { PeerKind } from '../protocol/peer-kinds';
import type { KnownNodes, StandingRequest, StandingResponse } from './cluster-messages';
import type { Directory } from './directory';
import { nodeBody, type NodeDocument } from './documents';
import type { Introductions } from './formation';
import { knownMembers, type NodeIdentity } from './identity';
import type { MetaWriter } from './meta-writer';
import { nodeOf, shardOf } from './shards';

/** The region and the addresses of this node. */
export interface NodeAddress extends Pick<NodeDocument, 'shards' | 'directUrl'> {
  readonly region: string;
  readonly host: string;
  readonly port: number;
  readonly httpUrl: string;
}

export interface PeerBookOptions extends StandingOptions {
  readonly network: Network;
  readonly address: NodeAddress;
}

const ASK_TIMEOUT_MS = 1_000;

/** `former`: a removed member. `stale`: a node that uses the id of a member, but has another disk. */
export type PeerStanding = 'known' | 'unknown' | 'stale' | 'former';

/**
 * Identities and addresses of the other nodes. They come from the meta group's documents; until these have been read,
 * from the identity. Addresses in this node's own configuration take precedence.
 */
export class PeerBook {
  /** Nodes that peers have reported and that this node's own copy of the documents does not have yet. */
  private readonly reported = new Map<MemberId, NodeDocument>();

  /** Finds out whether this node, or another one that asks, still is a member. */
  readonly standing: Standing;

  constructor(private readonly options: PeerBookOptions) {
    this.standing = new Standing(options);
  }

  /** Whether a peer that has proven the secret is the node that the cluster has recorded under its member id. */
  knows(peer: { readonly memberId: MemberId; readonly incarnation: string }): PeerStanding {
    const { directory, identity } = this.options;
    const documented = directory.nodes.get(peer.memberId);
    const founder = knownMembers(identity).find(({ member }) => member === peer.memberId);
    const known = documented ?? this.reported.get(peer.memberId) ?? founder;
    if (known === undefined) return 'unknown';
    if (known.incarnation !== peer.incarnation) return documented?.state === 'removed' ? 'unknown' : 'stale';
    return documented?.state === 'removed' ? 'former' : 'known';
  }

  /** The names of all members. The documents alone lack some while this node catches up. */
  members(): ReadonlyMap<MemberId, string> {
    const { directory, identity } = this.options;
    return new Map(
      [...knownMembers(identity), ...directory.nodes.values()]
        .filter(({ member }) => directory.nodes.get(member)?.state !== 'removed')
        .map(({ member, name }) => [member, name]),
    );
  }

  /** Connects to all current nodes, and to no others. */
  connect(): void {
    const { directory, identity, network, addressOverrides } = this.options;
    const nodes = [...directory.nodes.values()].filter(({ state }) => state !== 'removed');
    const additional = [...this.reported.values()].filter(({ member }) => !directory.nodes.has(member));
    const peers = [...(nodes.length > 0 ? nodes : knownMembers(identity)), ...additional];
    network.setPeers(
      peers
        .filter(({ member }) => member !== identity.member)
        .map(({ member, name, region, host, port }) => {
          const reach = addressOverrides.get(nodeOf(name)) ?? { host, port };
          return { member, name, region, host: reach.host, port: reach.port };
        }),
    );
  }

  /** Returns the response to another node's {@link askAround}. */
  answer(): Uint8Array {
    return encodeBody({ nodes: [...this.options.directory.nodes.values()] });
  }

  /**
   * To be called while the meta group has no leader here. Finds out whether this node still is a member, and asks its
   * peers for nodes that it has no documents of. While this node was offline, a new node may have joined and become the
   * leader of the meta group. This node would reject it, although only the leader can send the new documents; so it has
   * to get them from its peers.
   */
  async askAround(): Promise<void> {
    this.standing.tick();
    const { directory, identity, network } = this.options;
    const known = directory.nodes.size > 0 ? [...directory.nodes.values()] : knownMembers(identity);
    const connected = known.filter(({ member }) => member !== identity.member && network.connected(member));
    const answers = await Promise.all(
      connected.map(({ member }) =>
        network
          .request(member, PeerKind.nodes, new Uint8Array(0), { timeoutMs: ASK_TIMEOUT_MS })
          .then((body) => decodeBody<KnownNodes>(body, { nodes: 'object' }).nodes)
          .catch((): KnownNodes['nodes'] => []),
      ),
    );
    const additional = answers
      .flat()
      .filter(({ member, state }) => state !== 'removed' && !directory.nodes.has(member))
      .filter(({ member }) => !this.reported.has(member));
    for (const node of additional) this.reported.set(node.member, node);
    if (additional.length > 0) this.connect();
  }

  /** Writes this node's addresses and command level into its document when they have changed. */
  async announce(writer: MetaWriter): Promise<void> {
    const { directory, identity, address } = this.options;
    const self = directory.nodes.get(identity.member);
    if (self === undefined || self.state !== 'active') return;
    const { shards, directUrl } = address;
    const current = { ...self, ...address, shards, directUrl, commandLevel: COMMAND_LEVEL };
    if (nodeBody(current) !== nodeBody(self)) await writer.writeNodes([current]);
  }
}

export interface StandingOptions {
  readonly identity: NodeIdentity;
  readonly directory: Directory;
  readonly network: Pick<Network, 'connected'>;
  /** Absent on a single node. */
  readonly introductions: Introductions | undefined;
  readonly addressOverrides: ReadonlyMap<string, { readonly host: string; readonly port: number }>;
  readonly clock: Clock;
  /** The cluster has removed this node. */
  readonly onRemoved: () => void;
}

/** Interval between two rounds of requests. Each round connects to every node that this one has an address of. */
const ASK_EVERY_MS = 2_000;
const QUESTION_FIELDS = { member: 'number', incarnation: 'string' } as const;

/**
 * Finds out whether this node still is a member while it has no peer links. A node that was removed while it was
 * offline is not notified through its groups, because no member sends it messages. Removals are final and decided by
 * the meta group, so one response from a member is enough; the handshake has proven that it is one.
 */
export class Standing {
  private asking = false;
  private nextMs = 0;

  constructor(private readonly options: StandingOptions) {}

  /** Responds to another node's request, even if that node is no longer accepted. */
  answer(body: Uint8Array): Uint8Array {
    const { member, incarnation } = decodeBody<StandingRequest>(body, QUESTION_FIELDS);
    const known = this.options.directory.nodes.get(member);
    const answer: StandingResponse = {
      state: known?.incarnation === incarnation ? known.state : 'unknown',
    };
    return encodeBody(answer);
  }

  /** To be called while the meta group has no leader here; does nothing while a majority is connected. */
  tick(): void {
    const { clock, introductions } = this.options;
    if (introductions === undefined || this.asking || clock.monotonicMs() < this.nextMs) return;
    const peers = this.peers();
    // Two removed nodes still accept each other.
    const connected = peers.filter(({ member }) => this.options.network.connected(member)).length;
    if (2 * connected >= peers.length) return;
    this.asking = true;
    void Promise.all(peers.map((peer) => this.isRemoved(peer, introductions))).then((answers) => {
      this.asking = false;
      this.nextMs = clock.monotonicMs() + ASK_EVERY_MS;
      if (answers.includes(true)) this.options.onRemoved();
    });
  }

  private async isRemoved(address: Address, introductions: Introductions): Promise<boolean> {
    const { member, incarnation } = this.options.identity;
    const question = encodeBody({ member, incarnation });
    try {
      const body = await introductions.ask(address, PeerKind.standing, question, {
        timeoutMs: ASK_TIMEOUT_MS,
      });
      return decodeBody<StandingResponse>(body, { state: 'string' }).state === 'removed';
    } catch {
      // The peer is offline, or runs a version without this request: that proves nothing.
      return false;
    }
  }

  private peers(): readonly Address[] {
    const { identity, directory, addressOverrides } = this.options;
    const known = directory.nodes.size > 0 ? [...directory.nodes.values()] : knownMembers(identity);
    // The shards of a removed node still connect to each other. Only the first one may learn of the removal: it stops the
    // node and keeps its folder, whereas the folder of another removed shard is deleted.
    const own = nodeOf(identity.name);
    return known
      .filter(({ name }) => (shardOf(identity.name) === 0 ? nodeOf(name) !== own : name === own))
      .map(({ member, name, host, port }) => ({
        member,
        ...(addressOverrides.get(nodeOf(name)) ?? { host, port }),
      }));
  }
}

interface Address {
  readonly member: MemberId;
  readonly host: string;
  readonly port: number;
}
