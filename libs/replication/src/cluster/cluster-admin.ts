import { type GroupId, type LogIndex, type MemberId, StateError } from '#contracts';
import { readApplied } from '#state-machine';
import { noLeader } from '../errors';
import type { Driver } from '../group/driver';
import type { Replica } from '../group/replica';
import type { Clock, LogStore, Network } from '../ports';
import { hasDiskFault } from '../protocol/health';
import { decodeBody, encodeBody } from '../protocol/json-bodies';
import type { NodeStatus, ReplicaStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import type { TransferRequest } from './cluster-messages';
import type { ClusterOperations, ClusterView, Handover } from './cluster-operations';
import type { Directory, Versioned } from './directory';
import { foundingNode, type NodeDocument } from './documents';
import { hasEnded, isGivenUp, isServing, wasEnded } from './groups-in-use';
import type { FoundingMember } from './identity';
import type { MetaWriter } from './meta-writer';
import { allowedNodes } from './placement';
import { groupsThatNeed, mayRegainQuorum, withShards } from './removal';
import { nodeOf, shardOf } from './shards';

export interface ClusterAdminOptions {
  readonly clusterId: string;
  readonly member: MemberId;
  readonly region: string;
  readonly programVersion: string | undefined;
  /** The members, used until this node has the documents of the nodes. */
  readonly founders: readonly FoundingMember[];
  readonly driver: Driver;
  readonly clock: Clock;
  readonly log: LogStore;
  readonly directory: Directory;
  readonly network: Network;
  readonly writer: MetaWriter;
  /** Returns the fields that the parts of the node add to its status. */
  readonly reports: (request: Uint8Array) => Partial<NodeStatus>;
  /** The same for the status of a replica. */
  readonly replicaReports: (replica: Replica) => Partial<ReplicaStatus>;
}

const STATUS_FIELDS = { member: 'number', replicas: 'object', space: 'string' } as const;
const NO_BODY: Uint8Array = new Uint8Array(0);
const STATUS_TIMEOUT_MS = 1_000;
const TRANSFER_TIMEOUT_MS = 5_000;
/** The balancer keeps a leader that an operator has chosen for this long. */
const CHOSEN_MS = 600_000;

/** Operators' requests about the cluster. They work on every node, because changes go through the meta group. */
export class ClusterAdmin implements ClusterOperations {
  private readonly chosenUntilMs = new Map<GroupId, number>();

  constructor(private readonly options: ClusterAdminOptions) {}

  /** This node's replicas. */
  status(request = NO_BODY): NodeStatus {
    const { member, region, programVersion, driver, log, clock, reports } = this.options;
    const replicas = this.replicas();
    const chosen = [...this.chosenUntilMs].flatMap(([group, ms]) =>
      clock.monotonicMs() < ms ? [group] : [],
    );
    const { scrubbed, rounds, forgetting = true, awaitsSnapshot, ...others } = reports(request);
    // A slow disk can still store the snapshot that an erasure needs, and `low` would prevent that snapshot.
    const isUnfit = ({ health }: Replica): boolean =>
      health === 'disk_slow' ? awaitsSnapshot !== true : hasDiskFault(health);
    const space = [...driver.all()].some(isUnfit) ? 'low' : log.space();
    return {
      member,
      region,
      programVersion,
      replicas,
      scrubbed,
      rounds,
      forgetting,
      awaitsSnapshot,
      space,
      ...others,
      chosen,
    };
  }

  replicas(): ReplicaStatus[] {
    const { driver, log, replicaReports } = this.options;
    return [...driver.all()].map((replica) =>
      statusOf(replica, log.state(replica.group)?.floorIndex, replicaReports(replica)),
    );
  }

  async view(): Promise<ClusterView> {
    const { clusterId, member, directory } = this.options;
    const statuses = await this.gather();
    const byMember = new Map(statuses.map((status) => [status.member, status]));
    const replicas = statuses.flatMap((status) =>
      status.replicas.map((replica) => ({ ...replica, member: status.member })),
    );
    const damaged = statuses.flatMap(({ damaged = [], member }) =>
      damaged.map((one) => ({ member, ...one })),
    );
    const placed = [...directory.cohorts].filter(({ dropped }) => !dropped);
    const documents = [...directory.groups.values()].filter((document) => !hasEnded(document, directory));
    const wantedGroups = documents.map(({ group }) => group);
    const groups = [...new Set([...wantedGroups, ...replicas.map(({ group }) => group)])];
    return {
      clusterId,
      member,
      nodes: this.nodes().map((node) => ({
        ...node,
        alive: byMember.has(node.member),
        programVersion: byMember.get(node.member)?.programVersion,
        disk: byMember.get(node.member)?.disk,
      })),
      heavyCallers: statuses.flatMap(({ heavyCallers = [], member }) =>
        heavyCallers.map((one) => ({ member, ...one })),
      ),
      balancer: statuses.find(({ balancer }) => balancer !== undefined)?.balancer,
      groups: groups
        .sort((left, right) => left - right)
        .map((group) => {
          const held = replicas.filter((replica) => replica.group === group);
          const leaders = held.filter(({ role }) => role === 'leader');
          const leader = leaders.sort((left, right) => right.term - left.term)[0];
          const wanted = directory.groups.get(group);
          const namespaces = placed.reduce(
            (sum, cohort) => sum + (cohort.group === group ? cohort.size : 0),
            0,
          );
          const { loads } = statuses.find((status) => status.member === leader?.member) ?? {};
          const load = loads?.find((one) => one.group === group);
          const damage = damaged.filter((one) => one.group === group);
          return {
            group,
            regions: wanted?.regions,
            leader,
            replicas: held,
            wanted,
            isGivenUp: isGivenUp(group, directory),
            namespaces,
            load,
            damage,
          };
        }),
    };
  }

  /**
   * Returns, for each group that this node leads, the number of live voters that it lacks, and the number of log entries
   * that its slowest live replica lacks.
   */
  ledGroups(): readonly { readonly group: GroupId; readonly missing: number; readonly lag: number }[] {
    const { driver, directory, member } = this.options;
    return [...driver.all()].flatMap((replica) => {
      const wanted = directory.groups.get(replica.group);
      if (wanted === undefined || !replica.isLeader) return [];
      const { progress, confState, commit } = replica.status();
      const live = confState.voters.filter(
        (voter) => voter === member || progress.some((one) => one.member === voter && one.recentActive),
      );
      const lags = progress.filter((one) => one.recentActive).map(({ match }) => commit - match);
      return [
        {
          group: replica.group,
          missing: Math.max(0, wanted.replicas - live.length),
          lag: Math.max(0, ...lags),
        },
      ];
    });
  }

  /** Returns the cluster's other nodes, and whether this node is connected to each. */
  peers(): readonly { readonly name: string; readonly isConnected: boolean }[] {
    const { network } = this.options;
    return this.others().map((node) => ({ name: node.name, isConnected: network.connected(node.member) }));
  }

  /** Returns the status of this node and of every other node that responds. */
  async gather(body = NO_BODY): Promise<readonly NodeStatus[]> {
    const answers = await Promise.all(this.others().map((node) => this.ask(node.member, body)));
    return [this.status(), ...answers.filter((answer) => answer !== undefined)];
  }

  /** Returns the status of the other shards of this node that respond. */
  async askOtherShards(): Promise<readonly NodeStatus[]> {
    const own = this.nodes().find(({ member }) => member === this.options.member);
    const shards = this.others().filter(({ name }) => own !== undefined && nodeOf(name) === nodeOf(own.name));
    const statuses = await Promise.all(shards.map(({ member }) => this.ask(member)));
    return statuses.filter((status) => status !== undefined);
  }

  private others(): readonly NodeDocument[] {
    const { member } = this.options;
    return this.nodes().filter((node) => node.state !== 'removed' && node.member !== member);
  }

  /** Returns the status of another node; `undefined` if it does not respond. */
  ask(member: MemberId, request = NO_BODY): Promise<NodeStatus | undefined> {
    return this.options.network
      .request(member, PeerKind.status, request, { timeoutMs: STATUS_TIMEOUT_MS })
      .then((body) => decodeBody<NodeStatus>(body, STATUS_FIELDS))
      .catch(() => undefined);
  }

  /** Starts the removal of a node: it drops its replicas one by one, and its member id is never used again. */
  async removeNode(name: string): Promise<NodeDocument> {
    await this.options.writer.refreshed();
    const node = this.nodeNamed(name);
    const conflict = this.removalConflict(node);
    if (conflict !== undefined && node.state === 'active') throw conflict;
    if (node.state === 'active') await this.writeState(node, 'leaving');
    // By now a namespace may be placed where only this node is allowed, or the other nodes there may be leaving too.
    await this.options.writer.markRemoval();
    await this.options.writer.refreshed();
    const leaving = this.options.directory.nodes.get(node.member) ?? node;
    const newConflict = this.removalConflict(leaving);
    if (leaving.state === 'removed' || newConflict === undefined) return leaving;
    if (leaving.state === 'leaving') await this.writeState(leaving, 'active');
    throw newConflict;
  }

  async giveUpNode(name: string): Promise<NodeDocument> {
    const { directory, writer, network } = this.options;
    await writer.refreshed();
    const node = directory.activeByName(name) ?? this.nodeNamed(name);
    const statuses = await this.gather();
    const lost = withShards(node, directory);
    if (lost.some(({ member }) => network.connected(member) || statuses.some((one) => one.member === member)))
      throw new StateError(
        'conflict',
        `The node ${name} is running with its data; remove it without accepting data loss.`,
      );
    const remaining = this.nodes().flatMap((one) =>
      one.state === 'removed' || lost.includes(one) ? [] : [one.member],
    );
    // No further namespace may be placed in these groups. Their remaining replicas stay, for a restore.
    const ended = groupsThatNeed(node, directory, statuses)
      .flatMap((group) => directory.groups.get(group) ?? [])
      .filter((one) => one.group > directory.homeGroups && !mayRegainQuorum(one, remaining, statuses));
    for (const group of ended) await writer.writeGroup({ ...group, founders: [] });
    await writer.writeNodes(lost.map((one) => ({ ...one, state: 'removed' })));
    await writer.markRemoval();
    return { ...node, state: 'removed' };
  }

  private async writeState(node: Versioned<NodeDocument>, state: NodeDocument['state']): Promise<void> {
    await this.options.writer.writeNodes([{ ...node, state }]).catch((error: unknown) => {
      const changed = error instanceof StateError && error.code === 'precondition_failed';
      throw changed
        ? new StateError('conflict', `The node ${node.name} was changed by another request; try again.`)
        : error;
    });
  }

  /** Returns why a node can't be removed: no other node may hold a namespace that is pinned to its region. */
  private removalConflict(node: NodeDocument): StateError | undefined {
    const { directory } = this.options;
    const remaining = [...directory.nodes.values()].filter(
      ({ state, name }) => state === 'active' && shardOf(name) === 0 && name !== node.name,
    );
    if (remaining.length === 0)
      return new StateError('conflict', 'The last node of a cluster cannot be removed.');
    for (const group of directory.groups.values()) {
      const isHolder = !wasEnded(group) && allowedNodes(group, [{ ...node, state: 'active' }]).length > 0;
      if (!isHolder || allowedNodes(group, remaining).length > 0 || !isServing(group.group, directory))
        continue;
      const regions = group.regions?.join(', ') ?? 'any region';
      return new StateError(
        'conflict',
        `The node ${node.name} is the last one that may hold the namespaces pinned to ${regions} (group ${group.group}); add a node there or move these namespaces before you remove it.`,
      );
    }
    return undefined;
  }

  /**
   * Asks a group's leader to transfer leadership to another voter. Resolves once the request is delivered, not once the
   * transfer is done.
   */
  async transferLeader(group: GroupId, name: string): Promise<void> {
    await this.options.writer.refreshed();
    const { driver, directory, clock } = this.options;
    const first = this.nodeNamed(name).member;
    const isThere = (voter: MemberId): boolean => nodeOf(directory.nodes.get(voter)?.name ?? '') === name;
    const to = directory.groups.get(group)?.voters.find(isThere) ?? first;
    const replica = driver.get(group);
    const known =
      replica?.leader ?? (await this.view()).groups.find((one) => one.group === group)?.leader?.leader;
    if (known === undefined) throw new StateError('not_found', `There is no group ${group}.`);
    if (known === 0)
      throw new StateError('no_leader', 'The group has no leader right now.', { retry_after: 1 });
    await this.askToHandOver({ group, from: known, to });
    this.chosenUntilMs.set(group, clock.monotonicMs() + CHOSEN_MS);
  }

  /** Requests a leadership transfer from a leader, here or on another node. */
  async askToHandOver({ group, from, to }: Handover): Promise<void> {
    const { member, network } = this.options;
    const question = encodeBody({ group, to });
    if (from === member) this.handOver(question);
    else await network.request(from, PeerKind.transfer, question, { timeoutMs: TRANSFER_TIMEOUT_MS });
  }

  /** The leader's side of {@link transferLeader}. */
  handOver(question: Uint8Array): void {
    const { group, to } = decodeBody<TransferRequest>(question, { group: 'number', to: 'number' });
    const replica = this.options.driver.get(group);
    if (replica?.isLeader !== true) {
      throw new StateError('no_leader', 'This node no longer leads the group.', { retry_after: 1 });
    }
    if (!replica.configuration.voters.includes(to)) {
      throw new StateError('invalid_request', 'Only a voter of the group can lead it.');
    }
    replica.transferLeadership(to);
  }

  private nodes(): readonly NodeDocument[] {
    const { directory, founders } = this.options;
    return directory.nodes.size > 0 ? [...directory.nodes.values()] : founders.map(foundingNode);
  }

  private nodeNamed(name: string): Versioned<NodeDocument> {
    const { directory } = this.options;
    if (directory.nodes.size === 0) throw noLeader();
    const node = directory.activeByName(name);
    if (node === undefined || shardOf(name) > 0)
      throw new StateError('not_found', `There is no node named ${name}.`);
    return node;
  }
}

function statusOf(
  replica: Replica,
  floor: LogIndex | undefined,
  reports: Partial<ReplicaStatus>,
): ReplicaStatus {
  const { role, leader, term, commit, applied, progress } = replica.status();
  return {
    group: replica.group,
    role,
    leader,
    term,
    commit,
    applied,
    health: replica.health,
    floor,
    last: replica.lacksEntries ? replica.guard?.needed : replica.lastEntry,
    commitSeq: replica.commitSeq,
    configuration: replica.configuration,
    timeMs: readApplied(replica.reader).lastTsMs,
    configurationKept: replica.configured.isKept,
    scrubbedTo: 0 as LogIndex,
    ...reports,
    matches: progress.map(({ member, match }) => ({ member, match })),
  };
}
