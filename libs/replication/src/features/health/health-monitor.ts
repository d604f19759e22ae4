import { type MemberId, NO_MEMBER } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';
import { SLOW_SYNC_MS } from '../../group/sync-meter';
import { appliesNothing } from '../../protocol/health';
import type { NodeStatus } from '../../protocol/node-status';
import { BrokenLinks } from './broken-links';
import { FRESH_PERIODS, judge, type Peer, RESTING_PERIODS } from './judgement';
import { PeerReports } from './peer-reports';
import { ReadLag } from './read-lag';

/**
 * Collects the evidence about this node's replicas, and stores a judgement in each. It requests the status of peers only
 * while a replica lags or the disk is slow.
 */
export class HealthMonitor {
  readonly links: BrokenLinks;
  private readonly reports: PeerReports;
  private readonly lags = new WeakMap<Replica, ReadLag>();
  private restingUntilMs = -Infinity;

  constructor(
    private readonly context: NodeContext,
    private readonly periodMs: number,
  ) {
    this.links = new BrokenLinks(context, periodMs);
    this.reports = new PeerReports((member) => context.admin.ask(member));
  }

  get status(): Pick<NodeStatus, 'syncMs' | 'avoidsLeading' | 'brokenLinks'> {
    const { driver, clock } = this.context;
    const isLagging = [...driver.all()].some(({ health }) => health === 'behind' || health === 'cut_off');
    return {
      syncMs: Math.round(driver.syncs.upperQuartileMs),
      avoidsLeading: isLagging || clock.monotonicMs() < this.restingUntilMs,
      brokenLinks: this.links.members,
    };
  }

  lagMs(replica: Replica): number {
    return this.lags.get(replica)?.ms ?? 0;
  }

  tick(tickMs: number): void {
    const { driver, clock, network } = this.context;
    const { medianMs, upperQuartileMs } = driver.syncs;
    const polled = new Set(this.links.members);
    for (const replica of driver.all()) {
      const lagPeriods = this.measure(replica, tickMs) / this.periodMs;
      const isLagging = lagPeriods >= FRESH_PERIODS;
      const isDiskBad = replica.health === 'disk_slow' || replica.health === 'disk_hung';
      const isSuspect = isLagging || isDiskBad || medianMs >= SLOW_SYNC_MS || appliesNothing(replica.health);
      const voters = isSuspect ? this.otherVoters(replica) : [];
      for (const voter of voters) polled.add(voter);
      const peers = voters.flatMap((voter) => this.peerOf(replica, voter) ?? []);
      const reachesLeader = network.connected(replica.leader);
      const syncs = { medianMs, upperQuartileMs };
      replica.setJudgement(judge({ replica, syncs, lagPeriods, reachesLeader, peers }));
      this.links.check(replica, isLagging ? peers : []);
      if (isDiskBad) this.restingUntilMs = clock.monotonicMs() + RESTING_PERIODS * this.periodMs;
    }
    this.links.tick((member) => this.reports.get(member) !== undefined);
    this.reports.refresh(polled);
  }

  private measure(replica: Replica, tickMs: number): number {
    const lag = this.lags.get(replica) ?? new ReadLag(replica, this.periodMs);
    this.lags.set(replica, lag);
    lag.tick(tickMs);
    return lag.ms;
  }

  /** Includes the leader, which a replica that is catching up may not have in its configuration yet. */
  private otherVoters({ configuration, leader }: Replica): readonly MemberId[] {
    const voters = new Set([...configuration.voters, leader]);
    return [...voters].filter((voter) => voter !== this.context.member && voter !== NO_MEMBER);
  }

  private peerOf({ group }: Replica, member: MemberId): Peer | undefined {
    const node = this.reports.get(member);
    const status = node?.replicas.find((one) => one.group === group);
    if (node === undefined || status === undefined) return undefined;
    const { leader, health, lagMs = 0 } = status;
    const { voters, votersOutgoing, learners } = status.configuration;
    const isShared = [...voters, ...votersOutgoing, ...learners].includes(this.context.member);
    const isFresh = isShared && leader !== NO_MEMBER && lagMs < FRESH_PERIODS * this.periodMs;
    return { member, leader, health, isFresh, syncMs: node.syncMs };
  }
}
