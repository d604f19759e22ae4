import { memberId, type NodeName, StateError } from '#contracts';
import type { Digest } from '#state-machine';
import type { Clock } from '../ports';
import { decodeBody, encodeBody } from '../protocol/json-bodies';
import { COMMAND_LEVEL } from '../protocol/levels';
import { PeerKind } from '../protocol/peer-kinds';
import type { FormRequest, FormResponse, JoinRequest, JoinResponse } from './cluster-messages';
import type { FoundingMember, NodeIdentity } from './identity';

/** An initial member as configured by the operator. */
export interface ConfiguredNode {
  readonly name: NodeName;
  readonly host: string;
  readonly port: number;
  readonly region: string;
}

/** Sends requests to network addresses, before the nodes are members of a cluster. */
export interface Introductions {
  ask(
    address: { readonly host: string; readonly port: number },
    kind: number,
    body: Uint8Array,
    options: { readonly timeoutMs: number },
  ): Promise<Uint8Array>;
}

export interface FormationOptions {
  readonly name: NodeName;
  readonly incarnation: string;
  readonly nodes: readonly ConfiguredNode[];
  /** The cluster gets the smallest number of home groups that any initial member is configured with. */
  readonly homeGroups: number;
  readonly introductions: Introductions;
  readonly clock: Clock;
  readonly digest: Digest;
  /** Reports which nodes this one waits for, whenever that changes. */
  readonly onProgress: (what: string) => void;
  readonly stopped: () => boolean;
}

const ASK_TIMEOUT_MS = 2_000;
const ASK_AGAIN_MS = 250;
const FORM_FIELDS = { name: 'string', incarnation: 'string', nodes: 'object' } as const;
const JOIN_FIELDS = { clusterId: 'string', member: 'number', peers: 'object' } as const;

/** The cluster has recorded this node's name with another disk: the node can only return as a new member. */
export class KnownUnderAnotherDisk extends Error {
  constructor(readonly nodeName: NodeName) {
    super(`the cluster has a node ${nodeName} with another disk`);
  }
}

/**
 * Forms a new cluster. No initial member votes before it has met all the others. Each one stores a random incarnation
 * on its disk, and the cluster is the set of these incarnations. So a node whose disk was emptied can't return under
 * its old id: the others have recorded its old incarnation, and the votes and entries that it acknowledged are lost.
 */
export class Formation {
  private readonly met = new Map<
    NodeName,
    Pick<FormResponse, 'incarnation' | 'commandLevel' | 'homeGroups'>
  >();

  constructor(private readonly options: FormationOptions) {
    const { name, incarnation, homeGroups } = options;
    this.met.set(name, { incarnation, homeGroups, commandLevel: COMMAND_LEVEL });
  }

  /** Returns this node's response to another initial member; `formed` is set once this node has an identity. */
  answer(question: Uint8Array, identity: NodeIdentity | undefined): Uint8Array {
    const { name, nodes } = decodeBody<FormRequest>(question, FORM_FIELDS);
    if (nodes.join() !== nodeList(this.options.nodes).join()) throw differentNodes(this.options.name, name);
    return encodeBody({
      name: this.options.name,
      incarnation: this.options.incarnation,
      commandLevel: COMMAND_LEVEL,
      homeGroups: this.options.homeGroups,
      nodes: nodeList(this.options.nodes),
      formed: identity && {
        clusterId: identity.clusterId,
        founders: identity.founders,
        homeGroups: identity.homeGroups,
      },
    });
  }

  /** Contacts the other initial members until all have responded. Returns the identity that all of them derive. */
  async run(): Promise<NodeIdentity> {
    const { nodes, clock, onProgress } = this.options;
    let waitingFor = '';
    for (;;) {
      if (this.options.stopped()) throw new StateError('draining', 'The node is stopping.');
      for (const node of nodes) {
        if (this.met.has(node.name)) continue;
        const formed = await this.meet(node);
        if (formed !== undefined) return formed;
      }
      const homeGroups = Math.min(...[...this.met.values()].map((one) => one.homeGroups ?? 1));
      if (this.met.size === nodes.length) return this.identity(this.founders(), homeGroups);
      const missing = nodes.filter(({ name }) => !this.met.has(name)).map(({ name }) => name);
      if (missing.join(', ') !== waitingFor)
        onProgress(`waiting for initial members: ${(waitingFor = missing.join(', '))}`);
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
  }

  private async meet(node: ConfiguredNode): Promise<NodeIdentity | undefined> {
    const { introductions, name, incarnation, nodes } = this.options;
    const question = encodeBody({ name, incarnation, nodes: nodeList(nodes) });
    let answer: FormResponse;
    try {
      const body = await introductions.ask(node, PeerKind.form, question, { timeoutMs: ASK_TIMEOUT_MS });
      answer = decodeBody<FormResponse>(body, FORM_FIELDS);
    } catch (error) {
      if (error instanceof StateError && error.code === 'conflict') throw error;
      return undefined;
    }
    if (answer.name !== node.name) {
      throw new StateError(
        'conflict',
        `CLUSTER_NODES has ${node.name} at ${node.host}:${node.port}, but that is the address of ${answer.name}; correct it.`,
      );
    }
    if (answer.formed === undefined) {
      this.met.set(node.name, answer);
      return undefined;
    }
    const self = answer.formed.founders.find((founder) => founder.name === name);
    if (self?.incarnation !== incarnation) throw new KnownUnderAnotherDisk(name);
    return this.identity(this.withOwnAddresses(answer.formed.founders), answer.formed.homeGroups);
  }

  private withOwnAddresses(founders: readonly FoundingMember[]): readonly FoundingMember[] {
    return founders.map((founder) => {
      const own = this.options.nodes.find(({ name }) => name === founder.name);
      return own === undefined ? founder : { ...founder, host: own.host, port: own.port };
    });
  }

  private founders(): readonly FoundingMember[] {
    return sorted(this.options.nodes).map((node, at) => {
      const { incarnation = '', commandLevel } = this.met.get(node.name) ?? {};
      return { ...node, member: memberId(at + 1), incarnation, commandLevel };
    });
  }

  private identity(founders: readonly FoundingMember[], homeGroups = 1): NodeIdentity {
    const { name, incarnation, digest } = this.options;
    const self = founders.find((founder) => founder.name === name);
    if (self === undefined)
      throw new StateError('conflict', `CLUSTER_NODES does not contain this node, ${name}; add it.`);
    const lines = founders.map((one) => `${one.name} ${one.incarnation}`);
    // Nodes that disagree about this number would route differently, so they must not accept each other.
    if (homeGroups > 1) lines.push(`${homeGroups} groups`);
    const clusterId = digest(new TextEncoder().encode(lines.join('\n'))).slice(0, 32);
    return {
      clusterId,
      member: self.member,
      name,
      incarnation,
      founders,
      founder: true,
      begun: false,
      homeGroups,
    };
  }
}

/** Sends join requests to one address after the other until a node accepts this one. */
export async function join(
  question: Omit<JoinRequest, 'commandLevel'>,
  addresses: readonly { readonly host: string; readonly port: number }[],
  on: Pick<FormationOptions, 'introductions' | 'clock' | 'onProgress' | 'stopped'> & {
    /** Reports a rejection that may need an operator, in place of `onProgress`. */
    readonly onConflict?: (what: string) => void;
  },
): Promise<NodeIdentity> {
  const reported = new Map<object, string>();
  for (;;) {
    for (const address of addresses) {
      if (on.stopped()) throw new StateError('draining', 'The node is stopping.');
      try {
        const request = encodeBody({ ...question, commandLevel: COMMAND_LEVEL });
        const body = await on.introductions.ask(address, PeerKind.join, request, {
          timeoutMs: ASK_TIMEOUT_MS * 5,
        });
        const { clusterId, member, peers, homeGroups } = decodeBody<JoinResponse>(body, JOIN_FIELDS);
        const { name, incarnation } = question;
        return {
          clusterId,
          member: memberId(member),
          name,
          incarnation,
          founders: peers,
          founder: false,
          begun: false,
          homeGroups,
        };
      } catch (error) {
        const failure = `${address.host}:${address.port} rejected the join request: ${error instanceof Error ? error.message : String(error)}`;
        if (failure === reported.get(address)) continue;
        reported.set(address, failure);
        if (on.onConflict && error instanceof StateError && error.code === 'conflict')
          on.onConflict(error.message);
        else on.onProgress(failure);
      }
    }
    await new Promise<void>((resolve) => on.clock.after(ASK_AGAIN_MS * 4, resolve));
  }
}

function sorted(nodes: readonly ConfiguredNode[]): readonly ConfiguredNode[] {
  return [...nodes].sort((left, right) => (left.name < right.name ? -1 : 1));
}

function nodeList(nodes: readonly ConfiguredNode[]): readonly string[] {
  // Addresses are left out: they may differ between the nodes' configurations.
  return sorted(nodes).map(({ name, region }) => `${name}@${region}`);
}

/** The error appears on both nodes, so it names both. */
function differentNodes(one: NodeName, other: NodeName): StateError {
  return new StateError(
    'conflict',
    `CLUSTER_NODES of ${one} and of ${other} differ; they must name the same nodes and regions.`,
  );
}
