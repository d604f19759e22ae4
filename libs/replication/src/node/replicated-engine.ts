import {
  type ClaimRequest,
  type ClientCommand,
  type CommandOutcome,
  type CommitSeq,
  NO_MEMBER,
  StateError,
} from '#contracts';
import type { StreamReader, WatchHandle, WatchHub, WatchRequest, WatchSink } from '#watch';
import type { ClusterOperations } from '../cluster/cluster-operations';
import type { Directory } from '../cluster/directory';
import type { NodeIdentity } from '../cluster/identity';
import type { ReadinessCheck } from '../cluster/node-part';
import type { Router } from '../cluster/router';
import type { Routing } from '../cluster/routing';
import { drainingError, upgradePending } from '../errors';
import type { AccessDocuments } from '../features/access/access-operations';
import type { WatchBus } from '../features/changes/watch-bus';
import type { WatchedHistory } from '../features/changes/watched-history';
import type { ClaimService } from '../features/claims/claim-router';
import type { ForkOperations } from '../features/forks/fork-operations';
import type { NamespaceOperations } from '../features/namespaces/namespace-operations';
import type { SnapshotOperations } from '../features/snapshots/snapshot-operations';
import type { Driver } from '../group/driver';
import type { Replica } from '../group/replica';
import type { Forwarding } from '../peers/forwarding';
import type { Clock, LogStore } from '../ports';
import { CLAIM_LEVEL, PROVENANCE_LEVEL } from '../protocol/levels';
import type { ReadResponse } from '../protocol/reads';
import type { Engine, FollowedStream, LeaderHint, NamespacePage, NamespaceQuery } from './engine';
import { listNamespaces } from './namespace-listing';

export interface ReplicatedEngineOptions {
  readonly identity: NodeIdentity;
  readonly driver: Driver;
  readonly routing: Routing;
  readonly directory: Pick<Directory, 'commandLevel' | 'nodes'>;
  readonly hub: WatchHub;
  readonly history: WatchedHistory;
  readonly bus: WatchBus | undefined;
  readonly log: LogStore;
  readonly clock: Clock;
  readonly access: AccessDocuments;
  readonly cluster: ClusterOperations;
  readonly forks: ForkOperations;
  readonly namespaces: NamespaceOperations;
  readonly snapshots: SnapshotOperations;
  /** Describes the replicas whose states differed when they were last compared. */
  readonly mismatches: () => readonly string[];
  /** Forwards requests to a group's leader, or to any replica of it, on another node. */
  readonly forwarding: Forwarding;
  readonly claims: ClaimService;
  readonly router: Router;
  /** The node hands its groups over, and must not get them back. */
  readonly onStopping: () => void;
  /** Closes the stores, the log and the links, which the creator of the engine has opened. */
  readonly release: () => Promise<void>;
  /** Maximum time that a stop waits for pending requests, in milliseconds. */
  readonly stopGraceMs: number;
}

/** The engine of a node: finds the replica for each request, here or on another node. */
export class ReplicatedEngine implements Engine {
  private stopped: Promise<void> | undefined;

  /** Ends the claims that wait for objects. */
  private readonly claiming = new Set<AbortController>();

  constructor(private readonly options: ReplicatedEngineOptions) {}

  get access(): AccessDocuments {
    return this.options.access;
  }

  get cluster(): ClusterOperations {
    return this.options.cluster;
  }

  get forks(): ForkOperations {
    return this.options.forks;
  }

  get namespaces(): NamespaceOperations {
    return this.options.namespaces;
  }

  get snapshots(): SnapshotOperations {
    return this.options.snapshots;
  }

  get commandLevel(): number {
    return this.options.directory.commandLevel;
  }

  get instance(): string {
    return instanceOf(this.options.identity);
  }

  leaderHint(ns: string): LeaderHint | undefined {
    const { routing, forwarding, directory, identity } = this.options;
    const member = forwarding.leaderOf(routing.groupOf(ns));
    const leader = member === identity.member ? undefined : directory.nodes.get(member);
    return leader?.httpUrl
      ? { url: leader.directUrl ?? leader.httpUrl, instance: instanceOf(leader) }
      : undefined;
  }

  write(command: ClientCommand, options: { timeoutMs: number }): Promise<CommandOutcome> {
    return this.options.router.write(command, options);
  }

  async claim(
    request: ClaimRequest,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<CommandOutcome> {
    const { clock, claims, directory } = this.options;
    if (directory.commandLevel < CLAIM_LEVEL) throw upgradePending();
    const provenance = directory.commandLevel < PROVENANCE_LEVEL ? undefined : request.provenance;
    const endMs = clock.monotonicMs() + request.waitMs;
    const controller = new AbortController();
    const end = (): void => controller.abort();
    this.claiming.add(controller);
    signal.addEventListener('abort', end);
    try {
      for (;;) {
        // Each round may meet a new leader, and so wait for an election.
        const roundMs = Math.max(0, endMs - clock.monotonicMs()) + timeoutMs;
        const outcome = await this.options.router.routed(request.ns, roundMs, (group, leftMs) => {
          const waitMs = Math.max(0, leftMs - timeoutMs);
          return claims.claim(
            group,
            { ...request, waitMs, provenance },
            { timeoutMs, signal: controller.signal },
          );
        });
        // A rounding error of a shorter wait would repeat it without any time passing.
        const isOver = signal.aborted || endMs - clock.monotonicMs() < 1;
        if (outcome.kind === 'rejected' || outcome.results.length > 0 || isOver) return outcome;
      }
    } finally {
      this.claiming.delete(controller);
      signal.removeEventListener('abort', end);
    }
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.options.clock.after(ms, resolve));
  }

  read(...request: Parameters<Engine['read']>): Promise<ReadResponse> {
    return this.options.router.read(...request);
  }

  listNamespaces(query: NamespaceQuery, options: Parameters<Engine['read']>[1]): Promise<NamespacePage> {
    return listNamespaces(query, this.options.routing, (request) => this.read(request, options));
  }

  watch(request: WatchRequest, sink: WatchSink): Promise<WatchHandle> {
    return this.subscribe(request.ns, request.from, (hub) => hub.subscribe(request, sink));
  }

  followStream(followed: FollowedStream, reader: StreamReader): Promise<() => void> {
    return this.subscribe(followed.ns, undefined, (hub) => hub.followStream(followed, reader));
  }

  private async subscribe<Handle>(
    ns: string,
    from: CommitSeq | undefined,
    subscribe: (hub: WatchHub) => Handle,
  ): Promise<Handle> {
    const { hub, history } = this.options;
    this.options.router.refuseWhenDraining();
    this.options.routing.refuseOutside(ns);
    await history.reach(ns, from);
    this.options.router.refuseWhenDraining();
    if (!history.knows(ns))
      throw new StateError('not_ready', 'The namespace is being moved; try again shortly.', {
        retry_after: 1,
      });
    try {
      return subscribe(hub);
    } catch (error) {
      if (!hub.watches(ns)) history.abandoned(ns);
      throw error;
    }
  }

  readiness(): readonly ReadinessCheck[] {
    const checks: ReadinessCheck[] = [{ name: 'storage', ok: true, detail: 'open' }, this.logReadiness()];
    const mismatches = this.options.mismatches();
    if (mismatches.length > 0) checks.push({ name: 'snapshots', ok: true, detail: mismatches.join('; ') });
    const { bus } = this.options;
    // Watches work without the bus, so a node is ready without it too.
    if (bus !== undefined) checks.push({ name: 'nats', ok: true, detail: bus.state });
    if (this.options.router.isDraining) checks.push({ name: 'node', ok: false, detail: 'draining' });
    const replicas = [...this.options.driver.all()];
    const isServing = replicas.some(({ leader }) => leader !== NO_MEMBER);
    return [...checks, ...replicas.map((replica) => groupReadiness(replica, isServing))];
  }

  private logReadiness(): ReadinessCheck {
    const { log, driver } = this.options;
    if (driver.isDiskHung) {
      // A single node that only serves reads is better than no node at all.
      const hasPeers = [...driver.all()].some(({ configuration }) => configuration.voters.length > 1);
      return { name: 'wal', ok: !hasPeers, detail: 'the disk does not respond' };
    }
    const detail = log.space() === 'ok' ? 'open' : 'disk nearly full: writes are refused';
    return { name: 'wal', ok: true, detail };
  }

  async handOver(): Promise<void> {
    await this.whileWithinGrace(() => this.giveLeadershipAway());
  }

  stop(): Promise<void> {
    return (this.stopped ??= this.drain());
  }

  private async drain(): Promise<void> {
    this.options.router.drain();
    this.options.hub.drain();
    for (const controller of this.claiming) controller.abort();
    const { driver } = this.options;
    await this.whileWithinGrace(
      () => this.giveLeadershipAway() || this.waitingClients() > 0 || !driver.pageTurns.isEmpty,
    );
    driver.stop();
    driver.pageTurns.rejectAll(drainingError);
    for (const replica of driver.all()) replica.rejectWaiting(drainingError);
    await this.options.release();
  }

  private async whileWithinGrace(isBusy: () => boolean): Promise<void> {
    const { clock, stopGraceMs } = this.options;
    const deadlineMs = clock.monotonicMs() + stopGraceMs;
    while (isBusy() && clock.monotonicMs() < deadlineMs) {
      await this.pause(DRAIN_POLL_MS);
    }
  }

  /**
   * Transfers leadership to other voters, and returns whether this node still leads any. Callers repeat this: no voter
   * may have been active recently, or the chosen one may not have taken over.
   */
  private giveLeadershipAway(): boolean {
    this.options.onStopping();
    const led = [...this.options.driver.all()].filter(({ leadsOthers }) => leadsOthers);
    for (const replica of led) replica.handLeadershipOver();
    return led.length > 0;
  }

  private waitingClients(): number {
    let count = 0;
    for (const replica of this.options.driver.all()) count += replica.waitingClients;
    return count;
  }
}

/** Peers identify themselves with the whole incarnation, so only a part of it is published. */
function instanceOf({ member, incarnation }: Pick<NodeIdentity, 'member' | 'incarnation'>): string {
  return `${member}-${incarnation.slice(0, 16)}`;
}

/** A replica this close to the commit index counts as caught up. */
const CAUGHT_UP_ENTRIES = 10_000;

/**
 * A group without a leader doesn't make a node unready that serves other groups. After a start, the node first waits
 * for that leader: its replica may have missed entries, and the next node must not be restarted until it has them.
 */
function groupReadiness(replica: Replica, isServing: boolean): ReadinessCheck {
  const name = `group_${replica.group}`;
  const { commit, applied } = replica.status();
  const behind = commit - applied;
  if (replica.leader === NO_MEMBER) {
    const ok = isServing && (replica.hasCaughtUp || replica.isLeaderless);
    return { name, ok, detail: 'no leader known' };
  }
  if (!replica.hasCaughtUp) return { name, ok: false, detail: 'catching up since the start' };
  const detail = behind === 0 ? 'caught up' : `${behind} entries behind`;
  return { name, ok: behind < CAUGHT_UP_ENTRIES, detail };
}

const DRAIN_POLL_MS = 10;
