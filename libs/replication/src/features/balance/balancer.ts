import type { GroupId, MemberId } from '#contracts';
import type { ClusterAdmin } from '../../cluster/cluster-admin';
import type { Handover } from '../../cluster/cluster-operations';
import type { Directory } from '../../cluster/directory';
import type { GroupDocument } from '../../cluster/documents';
import { TIME_GAP_MS } from '../../cluster/group-times';
import type { MetaWriter } from '../../cluster/meta-writer';
import { groupsOfPlacement } from '../../cluster/namespace-placement';
import { allowedNodes } from '../../cluster/placement';
import type { NodeTime } from '../../group/log-time';
import type { Jobs } from '../../jobs/jobs';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import type { BalancerMode, BalancerReport, GroupLoad } from '../../protocol/balance-reports';
import { SCALING_LEVEL } from '../../protocol/levels';
import { type NodeStatus, withBrokenLinks } from '../../protocol/node-status';
import type { NamespaceAdmin } from '../namespaces/namespace-admin';
import { type RegionPlan, type RegionStep, REPORTED_HOMES } from '../regions/region-plan';
import type { RegionPlanner } from '../regions/region-planner';
import type { SnapshotOperations } from '../snapshots/snapshot-operations';
import { ledLoads, ledWrites, nextHandover } from './leader-balance';
import { nextRelief } from './namespace-balance';

export interface BalancerTuning {
  /** Interval between two checks of the balancer. */
  readonly balanceMs: number;
  /** The balancer moves no namespace out of a group with fewer writes. */
  readonly busyWritesPerSecond: number;
}

export interface BalancerOptions extends BalancerTuning {
  readonly mode: BalancerMode;
  readonly jobs: Jobs;
  readonly time: NodeTime;
  readonly directory: Directory;
  readonly writer: Pick<MetaWriter, 'leads' | 'writeGroup'>;
  readonly admin: Pick<ClusterAdmin, 'gather' | 'askToHandOver'>;
  readonly namespaces: Pick<NamespaceAdmin, 'move' | 'addSibling'>;
  readonly snapshots: Pick<SnapshotOperations, 'take' | 'manifest'>;
  readonly regions: RegionPlanner;
}

/** A group must be busy in this many checks in a row before a namespace leaves it. */
const BUSY_CHECKS = 6;
/** A namespace that was moved stays for this many checks. */
const RESTING_CHECKS = 120;
/** After a group has formed, this many checks follow at once, so that leaders settle before clients depend on them. */
const EARLY_CHECKS = 3;
const REPORTED_STEPS = 10;

/**
 * Places leaders and namespaces, on the leader of the meta group. It first brings them to their home regions, and then
 * spreads the load without undoing that. Transferring leadership is cheap, so that comes first. For load, namespaces
 * move one at a time, and only out of a group that stays busy. The balancer stores nothing: a new leader starts over.
 */
export class Balancer {
  private readonly job: ScheduledJob;
  private checks = 0;
  private earlyChecks = 0;
  private busyChecks = new Map<GroupId, number>();
  /** The check in which each resting namespace was moved. */
  private readonly moved = new Map<string, number>();
  private hasAddedGroup = false;
  private state = 'no check has run';
  private steps: BalancerReport['steps'] = [];
  private homes: RegionPlan['reports'] = [];

  constructor(private readonly options: BalancerOptions) {
    const { jobs, mode, writer, regions, balanceMs } = options;
    this.job = jobs.add({
      name: 'balancer',
      holds: () => writer.leads,
      isDue: () => mode !== 'off' || regions.hasFixedHomes || this.homes.length > 0,
      pace: { shortestMs: balanceMs },
      work: async (pass) => {
        this.checks += 1;
        this.state = await this.check().catch((error: Error) => {
          pass.tolerate(error);
          return `a step failed and will be retried: ${error.message}`;
        });
      },
    });
  }

  get report(): BalancerReport | undefined {
    const { mode, writer } = this.options;
    return writer.leads ? { mode, state: this.state, steps: this.steps, homes: this.homes } : undefined;
  }

  tick(): void {
    const { directory, writer, regions } = this.options;
    if (!writer.leads) {
      regions.reset();
      return this.busyChecks.clear();
    }
    if ([...directory.groups.values()].some(({ forming }) => forming)) this.earlyChecks = EARLY_CHECKS;
    else if (this.earlyChecks > 0 && !this.job.isRunning()) {
      this.earlyChecks -= 1;
      this.job.startIn(0);
    }
  }

  /** Takes the next steps, and describes the situation. */
  private async check(): Promise<string> {
    const { mode, admin, busyWritesPerSecond } = this.options;
    const statuses = withBrokenLinks(await admin.gather());
    for (const [ns, check] of this.moved) if (check + RESTING_CHECKS <= this.checks) this.moved.delete(ns);
    const plan = this.planRegions(statuses);
    for (const step of plan.steps) await this.take(step);
    if (plan.steps.length > 0) return 'bringing leaders to their home regions';
    if (mode === 'off') return 'only home regions are applied';
    const busy = statuses
      .flatMap((leader) => ledLoads(leader).map((load) => ({ leader, load })))
      .filter(({ load }) => load.perSecond >= busyWritesPerSecond)
      .sort((left, right) => right.load.perSecond - left.load.perSecond);
    const checksOf = ({ group }: GroupLoad): number => this.busyChecks.get(group) ?? 0;
    this.busyChecks = new Map(busy.map(({ load }) => [load.group, checksOf(load) + 1]));
    if (await this.spreadLeaders(statuses, plan)) return 'spreading leaders';
    if (mode === 'leaders') return 'leaders are balanced';
    const due = busy.filter(({ load }) => checksOf(load) >= BUSY_CHECKS);
    // Busy groups take turns, because the busiest may have no namespace that fits.
    const next = due[this.checks % due.length];
    if (next === undefined) return `balanced; no group stays above ${busyWritesPerSecond} writes/s`;
    return this.obstacle(statuses) ?? this.relieve(next.load, next.leader, statuses, plan);
  }

  private planRegions(statuses: readonly NodeStatus[]): RegionPlan {
    const { mode, regions } = this.options;
    const obstacle = mode === 'all' ? this.obstacle(statuses) : `BALANCER=${mode} moves no data`;
    const plan = regions.plan(statuses, { followsCallers: mode !== 'off', obstacle });
    const isSettled = ({ pending }: RegionPlan['reports'][number]): number => Number(pending === undefined);
    this.homes = plan.reports
      .toSorted((left, right) => isSettled(left) - isSettled(right))
      .slice(0, REPORTED_HOMES);
    return plan;
  }

  private async take(step: RegionStep): Promise<void> {
    const { admin, writer } = this.options;
    switch (step.kind) {
      case 'transfer':
        await admin.askToHandOver(step.handover);
        return this.recordTransfer(step.handover, step.reason);
      case 'move':
        return this.move(step, step.reason);
      case 'addGroup':
        return this.addGroup(step.sibling, step.reason);
      case 'replaceVoter': {
        const { document, from, to, reason } = step;
        const voters = document.voters
          .map((voter) => (voter === from ? to : voter))
          .sort((left, right) => left - right);
        await writer.writeGroup({
          ...document,
          voters,
          learners: document.learners.filter((one) => one !== to),
        });
        return this.record(
          `replace ${this.nameOf(from)} by ${this.nameOf(to)} in group ${document.group}`,
          reason,
        );
      }
    }
  }

  /** Each member takes part in at most one transfer for each check. Returns whether there was any. */
  private async spreadLeaders(statuses: readonly NodeStatus[], plan: RegionPlan): Promise<boolean> {
    const { admin, directory } = this.options;
    const fixed = statuses.flatMap(({ chosen }) => chosen ?? []);
    const active = statuses.filter(({ member }) => directory.nodes.get(member)?.state === 'active');
    for (let rest = active; ;) {
      const handover = nextHandover(rest, fixed, (group, region) => plan.mayLead(group, region));
      if (handover === undefined) return rest !== active;
      const { from, to } = handover;
      const pair = rest.filter(({ member }) => member === from || member === to);
      await admin.askToHandOver(handover);
      const loads = pair.map(
        (one) => `${this.nameOf(one.member)} led ${ledLoads(one).length} with ${ledWrites(one)} writes/s`,
      );
      this.recordTransfer(handover, loads.join(', '));
      rest = rest.filter((one) => !pair.includes(one));
    }
  }

  /** Returns the reason why no namespace may move now. A move adds load, which a cluster in repair can't afford. */
  private obstacle(statuses: readonly NodeStatus[]): string | undefined {
    const { directory } = this.options;
    const members = [...directory.nodes.values()].filter(({ state }) => state !== 'removed');
    if (statuses.length < members.length) return 'waiting until all nodes respond';
    if (directory.commandLevel < SCALING_LEVEL) return 'waiting until all nodes are upgraded';
    // A move takes the later time of its two groups, which would expire the data of the other one.
    const latestMs = this.options.time.nowMs() + TIME_GAP_MS;
    const ahead = statuses.flatMap(({ replicas }) => replicas).find(({ timeMs = 0 }) => timeMs > latestMs);
    if (ahead) return `waiting while the time of group ${ahead.group} is ahead of the clock`;
    const [unsettled] = directory.unsettled();
    return unsettled && `waiting until ${unsettled.ns} has been moved or erased`;
  }

  private async relieve(
    load: GroupLoad,
    leader: NodeStatus,
    statuses: readonly NodeStatus[],
    plan: RegionPlan,
  ): Promise<string> {
    const { directory } = this.options;
    const document = directory.groups.get(load.group);
    const siblings = document === undefined ? [] : groupsOfPlacement(document, directory);
    if (document === undefined || siblings.some(({ forming }) => forming)) return 'waiting for a new group';
    // These rates were measured while the namespace was still in its old group.
    if (load.busiest.some(({ ns }) => this.groupOf(ns) !== load.group))
      return 'measuring the effect of a move';
    const allowed = allowedNodes(document, directory.nodes.values()).map(({ member }) => member);
    const relief = nextRelief({
      load,
      leader,
      siblings: siblings.map(({ group }) => group),
      members: statuses.filter(({ member }) => allowed.includes(member)),
      mayMove: (ns, { region }) => !this.moved.has(ns) && plan.mayServe(ns, region),
    });
    if (relief.kind === 'addGroup') await this.addGroup(document, relief.reason);
    else if (relief.kind === 'move') await this.move({ ...relief, from: load.group }, relief.reason);
    return relief.reason;
  }

  private async addGroup(sibling: GroupDocument, reason: string): Promise<void> {
    this.record(`add group ${await this.options.namespaces.addSibling(sibling)}`, reason);
    this.hasAddedGroup = true;
  }

  private async move(
    { ns, from, to }: { ns: string; from: GroupId; to: GroupId },
    reason: string,
  ): Promise<void> {
    await this.coverNewGroups();
    this.moved.set(ns, this.checks);
    await this.options.namespaces.move(ns, to);
    this.record(`move ${ns} from group ${from} to group ${to}`, reason);
  }

  /** A snapshot can't be rolled forward past a move to a group that it lacks, once that group's log is trimmed. */
  private async coverNewGroups(): Promise<void> {
    const { snapshots } = this.options;
    if (this.hasAddedGroup && (await snapshots.manifest()).snapshots.length > 0) await snapshots.take('base');
    this.hasAddedGroup = false;
  }

  private groupOf(ns: string): GroupId {
    const { directory } = this.options;
    return directory.namespaces.get(ns)?.group ?? directory.homeOf(ns);
  }

  private nameOf(member: MemberId): string {
    return this.options.directory.nodes.get(member)?.name ?? '';
  }

  private recordTransfer({ group, from, to }: Handover, reason: string): void {
    this.record(`transfer group ${group} from ${this.nameOf(from)} to ${this.nameOf(to)}`, reason);
  }

  private record(action: string, reason: string): void {
    const step = { timeMs: this.options.time.nowMs(), action, reason };
    this.steps = [step, ...this.steps].slice(0, REPORTED_STEPS);
  }
}
