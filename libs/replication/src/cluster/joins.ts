import { memberId, META_GROUP, StateError } from '#contracts';
import { noLeader } from '../errors';
import type { Driver } from '../group/driver';
import type { Network } from '../ports';
import { decodeBody, encodeBody } from '../protocol/json-bodies';
import { SCALING_LEVEL } from '../protocol/levels';
import type { NodeStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import type { JoinRequest, JoinResponse } from './cluster-messages';
import type { Directory } from './directory';
import type { NodeDocument } from './documents';
import type { FoundingMember } from './identity';
import type { MetaWriter } from './meta-writer';
import { groupsThatNeed } from './removal';
import { isSurplus, shardOf } from './shards';

const JOIN_FIELDS = {
  name: 'string',
  incarnation: 'string',
  region: 'string',
  host: 'string',
  port: 'number',
  httpUrl: 'string',
} as const;
const FORWARD_TIMEOUT_MS = 5_000;

export interface JoinsOptions {
  readonly clusterId: string;
  readonly driver: Pick<Driver, 'get'>;
  readonly directory: Pick<
    Directory,
    'nodes' | 'groups' | 'namespaces' | 'activeByName' | 'homeGroups' | 'commandLevel'
  >;
  readonly writer: Pick<MetaWriter, 'leads' | 'writeNodes'>;
  readonly network: Pick<Network, 'connected' | 'request'>;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
}

/**
 * Admits a node to the cluster under a new member id. If the response is lost and the node asks again, it gets the same
 * id. A node that returns under a recorded name with another disk replaces the old node, unless that one is alive (two
 * nodes must not have the same name), is in another region, or is needed for a quorum: its volume may only be unmounted.
 */
export class Joins {
  constructor(private readonly options: JoinsOptions) {}

  async admit(body: Uint8Array): Promise<Uint8Array> {
    const { driver, directory, writer, network } = this.options;
    const question = decodeBody<JoinRequest>(body, JOIN_FIELDS);
    const known = directory.activeByName(question.name);
    const isRepeated = known?.incarnation === question.incarnation;
    // Followers check it too: there may be no leader, or one of an earlier release.
    if (known !== undefined && !isRepeated) await this.refuseReplacement(known, question);
    if (!writer.leads) {
      const leader = driver.get(META_GROUP)?.leader;
      if (leader === undefined || leader === 0) throw noLeader();
      return network.request(leader, PeerKind.join, body, { timeoutMs: FORWARD_TIMEOUT_MS });
    }
    if (directory.nodes.size === 0) throw noLeader();
    if (isRepeated) return this.answer(known.member);
    this.refuseUnsupported(question);
    const joining: NodeDocument = {
      ...question,
      member: memberId(Math.max(...directory.nodes.keys()) + 1),
      state: 'active',
    };
    await writer.writeNodes(
      known === undefined ? [joining] : [joining, { ...known, state: 'removed' as const }],
    );
    return this.answer(joining.member);
  }

  private async refuseReplacement(known: NodeDocument, { name, region }: JoinRequest): Promise<void> {
    const { directory, network, gather } = this.options;
    const statuses = await gather();
    if (network.connected(known.member) || statuses.some(({ member }) => member === known.member))
      throw new StateError('conflict', `A node named ${name} is alive; give the new node another NODE_ID.`);
    if (known.region !== region) {
      // The replacement would skip the check whether only the old node may hold some group.
      throw new StateError(
        'conflict',
        `A node named ${name} is in the region ${known.region}, not ${region}; remove it first, or give the new node another NODE_ID.`,
      );
    }
    const groups = groupsThatNeed(known, directory, statuses);
    if (groups.length === 0) return;
    const command = `give up its replicas with: agentstate cluster remove-node ${name} --accept-data-loss`;
    const limit = groups.includes(META_GROUP)
      ? ' (needs a quorum of group 0; otherwise see docs/operations/disaster-recovery.md)'
      : '';
    throw new StateError(
      'conflict',
      `The data folder of ${name} is empty, and without its data there is no quorum in ${groups.map((group) => `group ${group}`).join(', ')}. ` +
        `Mount its volume and restart it, or start the nodes that are down. If the volume is permanently lost, ${command}${limit}`,
    );
  }

  private refuseUnsupported({ name, commandLevel = 1 }: JoinRequest): void {
    const { directory } = this.options;
    const members = [...directory.nodes.values()].filter(({ state }) => state !== 'removed');
    const isScaled = directory.homeGroups > 1 || members.some((one) => shardOf(one.name) > 0);
    // The log may contain commands that the node would mistake for corruption.
    if (commandLevel < Math.max(directory.commandLevel, isScaled ? SCALING_LEVEL : 1)) {
      throw new StateError('conflict', `This cluster runs a later release. Upgrade ${name} first.`);
    }
    if (shardOf(name) > 0 && directory.commandLevel < SCALING_LEVEL) {
      throw new StateError(
        'not_ready',
        'Shards start once every node runs this release. Finish the upgrade.',
      );
    }
    if (isSurplus(name, members)) {
      throw new StateError('not_ready', `The node of ${name} has not announced this shard; retrying.`);
    }
  }

  private answer(member: NodeDocument['member']): Uint8Array {
    const peers: FoundingMember[] = [...this.options.directory.nodes.values()]
      .filter((node) => node.state !== 'removed' && node.member !== member)
      .map(({ member: peer, name, region, host, port, incarnation }) => {
        return { member: peer, name, region, host, port, incarnation };
      });
    const { clusterId, directory } = this.options;
    const answer: JoinResponse = { clusterId, member, peers, homeGroups: directory.homeGroups };
    return encodeBody(answer);
  }
}
