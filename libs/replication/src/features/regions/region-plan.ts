import type { GroupId, MemberId } from '#contracts';
import type { Handover } from '../../cluster/cluster-operations';
import type { Directory, Versioned } from '../../cluster/directory';
import type { GroupDocument } from '../../cluster/documents';
import { groupsOfPlacement } from '../../cluster/namespace-placement';
import { onePerNode } from '../../cluster/shards';
import { isPattern } from '../../group/prefix-map';
import { acceptsLoad, type NodeStatus, type ReplicaStatus } from '../../protocol/node-status';
import type { HomeReport } from '../../protocol/region-reports';
import { decidingHome, type Home, type Suits } from './group-regions';

export type RegionStep = { readonly reason: string } & (
  | { readonly kind: 'transfer'; readonly handover: Handover }
  | { readonly kind: 'move'; readonly ns: string; readonly from: GroupId; readonly to: GroupId }
  | { readonly kind: 'addGroup'; readonly sibling: GroupDocument }
  | {
      readonly kind: 'replaceVoter';
      readonly document: Versioned<GroupDocument>;
      readonly from: MemberId;
      readonly to: MemberId;
    }
);

export interface Situation {
  readonly directory: Directory;
  readonly statuses: readonly NodeStatus[];
  readonly homes: readonly Home[];
  /** Probable homes. They cause no step, but keep a leader that is already there. */
  readonly likely: readonly Home[];
  readonly suits: Suits;
  /** Why no data may be copied now, if so. */
  readonly obstacle: string | undefined;
  /** Whether a transfer of the group to this region may be tried now. */
  readonly mayTransfer: (group: GroupId, region: string) => boolean;
}

/** A follower in another region is a round trip behind, which is many entries under load. */
const KEEPS_UP_ENTRIES = 5_000;
const COPIES_PER_CHECK = 4;
export const REPORTED_HOMES = 100;
/** A moved namespace keeps a document on every node. Clients must not be able to cause any number of them. */
const MOST_DOCUMENTS = 10_000;

/** The steps of one check that bring namespaces and leaders to their home regions. Planning changes nothing. */
export class RegionPlan {
  readonly steps: RegionStep[] = [];
  readonly reports: HomeReport[] = [];
  private readonly leaders = new Map<GroupId, { node: NodeStatus; replica: ReplicaStatus }>();
  /** For each group, the home that decides its region. */
  private readonly deciding = new Map<GroupId, Home>();
  /** For each group, the reason why its region does not lead it yet. */
  private readonly pending = new Map<GroupId, string | undefined>();
  private copies = 0;

  constructor(private readonly situation: Situation) {
    const { statuses, homes, suits } = situation;
    for (const node of statuses)
      for (const replica of node.replicas)
        if (replica.role === 'leader' && replica.term > (this.leaders.get(replica.group)?.replica.term ?? 0))
          this.leaders.set(replica.group, { node, replica });
    const available = new Set(statuses.filter((node) => this.canLead(node)).map(({ region }) => region));
    const possible = homes.filter(({ region }) => available.has(region));
    for (const group of new Set(possible.map((home) => home.group))) {
      const own = possible.filter((home) => home.group === group);
      const home = decidingHome(own, this.regionOf(group), suits);
      if (home !== undefined) this.assign(group, home);
    }
    for (const home of homes) {
      const { ns, region, group, reason } = home;
      const pending = available.has(region) ? this.place(home) : `no node in ${region} can lead now`;
      this.reports.push({ ns, region, group, reason, pending });
    }
  }

  /** Whether a transfer of the group to this region would leave its namespaces where they should be. */
  mayLead(group: GroupId, region: string): boolean {
    const { likely, suits } = this.situation;
    const deciding = this.deciding.get(group);
    if (deciding !== undefined) return this.pending.get(group) === undefined && suits(deciding, region);
    const served = likely.filter((home) => home.group === group && suits(home, this.regionOf(group)));
    return served.every((home) => suits(home, region));
  }

  /** Whether a namespace may move to a group that this region leads. */
  mayServe(ns: string, region: string): boolean {
    const { directory, homes, likely, suits } = this.situation;
    // `homes` only has a sample of the fixed ones.
    const fixed = directory.settingsOf(ns)?.homeRegion;
    if (fixed !== undefined) return region === fixed;
    const home = [...homes, ...likely].find((one) => one.ns === ns);
    return home === undefined || suits(home, region);
  }

  private regionOf(group: GroupId): string | undefined {
    return this.leaders.get(group)?.node.region;
  }

  private canLead(node: NodeStatus): boolean {
    return acceptsLoad(node) && this.situation.directory.nodes.get(node.member)?.state === 'active';
  }

  private assign(group: GroupId, home: Home): void {
    this.deciding.set(group, home);
    if (!this.situation.suits(home, this.regionOf(group))) this.pending.set(group, this.lead(group, home));
  }

  /** Plans the next step towards a leader in the home region, and describes it. */
  private lead(group: GroupId, home: Home): string {
    const { statuses, mayTransfer } = this.situation;
    const { region } = home;
    const leader = this.leaders.get(group);
    if (leader === undefined) return `group ${group} has no leader`;
    if (statuses.some(({ chosen }) => chosen?.includes(group)))
      return `an operator has chosen the leader of group ${group}`;
    const { configuration, matches, commit } = leader.replica;
    const led = ({ replicas }: NodeStatus): number => replicas.filter(({ role }) => role === 'leader').length;
    const [target] = statuses
      .filter((node) => node.region === region && this.canLead(node))
      .filter(({ member }) => configuration.voters.includes(member))
      .filter(({ member }) => matches.some((one) => one.member === member && keepsUp(one.match, commit)))
      .sort((left, right) => led(left) - led(right));
    if (target === undefined) return this.addVoter(group, home);
    if (!mayTransfer(group, region)) return `waiting to transfer group ${group} again`;
    const handover = { group, from: leader.node.member, to: target.member };
    this.steps.push({ kind: 'transfer', handover, reason: reasonOf(home) });
    return `transferring group ${group}`;
  }

  /** Replaces a voter of the region that has the most, so that the group spans no fewer regions than before. */
  private addVoter(group: GroupId, home: Home): string {
    const { directory, statuses } = this.situation;
    const document = directory.groups.get(group);
    const regionOf = (member: MemberId): string | undefined => directory.nodes.get(member)?.region;
    const waiting = `waiting for a voter of group ${group} in ${home.region}`;
    if (!document || document.forming || document.voters.some((voter) => regionOf(voter) === home.region))
      return waiting;
    const { candidates } = onePerNode(document, [...directory.nodes.values()]);
    const to = candidates.find(({ member, region }) => {
      return region === home.region && statuses.some((node) => node.member === member && acceptsLoad(node));
    })?.member;
    const neighbors = (member: MemberId): number =>
      document.voters.filter((voter) => regionOf(voter) === regionOf(member)).length;
    const isLeader = (member: MemberId): number => Number(this.leaders.get(group)?.node.member === member);
    const [from] = [...document.voters].sort(
      (left, right) => neighbors(right) - neighbors(left) || isLeader(left) - isLeader(right),
    );
    if (from === undefined || to === undefined) return waiting;
    return this.copy({ kind: 'replaceVoter', document, from, to, reason: reasonOf(home) }) ?? waiting;
  }

  /** Plans the move of a namespace whose group belongs to another region. Returns what the namespace waits for. */
  private place(home: Home): string | undefined {
    const { directory, suits } = this.situation;
    const { ns, group } = home;
    const placed = directory.namespaces.get(ns);
    if (placed?.movingTo !== undefined) return `moving to group ${group}`;
    if (suits(home, this.plannedRegion(group))) return this.pending.get(group);
    if (isPattern(ns)) return `group ${group} is led from ${this.plannedRegion(group)} for other namespaces`;
    const document = directory.groups.get(group);
    if (document === undefined) return `waiting for group ${group}`;
    if (placed === undefined && directory.namespaces.size >= MOST_DOCUMENTS)
      return `${MOST_DOCUMENTS} namespaces have been placed; set home_region to move this one`;
    const siblings = groupsOfPlacement(document, directory).map((sibling) => sibling.group);
    const free = siblings.filter((sibling) => !this.deciding.has(sibling));
    const to = siblings.find((sibling) => suits(home, this.plannedRegion(sibling))) ?? free[0];
    const reason = `${reasonOf(home)}, but group ${group} is led from ${this.plannedRegion(group)}`;
    if (to === undefined) {
      const isAdding = this.steps.some(({ kind }) => kind === 'addGroup');
      const obstacle = isAdding ? undefined : this.copy({ kind: 'addGroup', sibling: document, reason });
      return obstacle ?? 'waiting for a new group';
    }
    if (directory.groups.get(to)?.forming !== false) return 'waiting for a new group';
    const obstacle = this.copy({ kind: 'move', ns, from: group, to, reason });
    if (obstacle === undefined && !this.deciding.has(to)) this.assign(to, home);
    return obstacle ?? `moving to group ${to}`;
  }

  private plannedRegion(group: GroupId): string | undefined {
    return this.pending.has(group) ? this.deciding.get(group)?.region : this.regionOf(group);
  }

  /** Adds a step that copies data, or returns why it has to wait. */
  private copy(step: RegionStep): string | undefined {
    if (this.situation.obstacle !== undefined) return this.situation.obstacle;
    if (this.copies >= COPIES_PER_CHECK) return 'waiting for other moves';
    this.copies += 1;
    this.steps.push(step);
    return undefined;
  }
}

/** A new leader reports a match of 0 until the follower responds. */
const keepsUp = (match: number, commit: number): boolean => match > 0 && match + KEEPS_UP_ENTRIES >= commit;

const reasonOf = ({ ns, reason }: Home): string => `${ns}: ${reason}`;
