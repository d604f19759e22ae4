import { encodeCommand } from '#codec';
import {
  type ClaimRequest,
  type ClientCommand,
  type CommandOutcome,
  type CommitSeq,
  type GroupId,
  LIMITS,
  NO_MEMBER,
  type ReadRequest,
  StateError,
} from '#contracts';
import type { StreamReader, WatchHandle, WatchHub, WatchRequest, WatchSink } from '#watch';
import type { ClusterOperations } from '../cluster/cluster-operations';
import type { Directory } from '../cluster/directory';
import type { NodeIdentity } from '../cluster/identity';
import type { ReadinessCheck } from '../cluster/node-part';
import type { Routing } from '../cluster/routing';
import { isMoved, moved, overloaded, tooLarge, upgradePending } from '../errors';
import type { AccessDocuments } from '../features/access/access-operations';
import type { WatchBus } from '../features/changes/watch-bus';
import type { WatchedHistory } from '../features/changes/watched-history';
import type { ClaimService } from '../features/claims/claim-service';
import type { ForkOperations } from '../features/forks/fork-operations';
import type { NamespaceOperations } from '../features/namespaces/namespace-operations';
import type { Quotas } from '../features/quotas/quotas';
import type { SnapshotOperations } from '../features/snapshots/snapshot-operations';
import type { CombinedStreams } from '../features/streams/combined-streams';
import { EXACT_NUMBERS_LEVEL, withDoubleNumbers } from '../group/double-numbers';
import type { Driver } from '../group/driver';
import { isLeaderless } from '../group/leader-patience';
import type { Replica } from '../group/replica';
import { readFrom } from '../group/replica-reads';
import type { WriteTracer } from '../group/write-tracer';
import type { Forwarding } from '../peers/forwarding';
import type { Clock, LogStore } from '../ports';
import type { Consistency, ReadResponse } from '../protocol/reads';
import { refuseWhenFull } from './disk-space';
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
  readonly streams: CombinedStreams;
  readonly quotas: Quotas;
  readonly tracer?: WriteTracer | undefined;
  /** The node hands its groups over, and must not get them back. */
  readonly onStopping: () => void;
  /** Closes the stores, the log and the links, which the creator of the engine has opened. */
  readonly release: () => Promise<void>;
  /** Maximum time that a stop waits for pending requests, in milliseconds. */
  readonly stopGraceMs: number;
  /**
   * Maximum time that a request waits for its group's leader, in milliseconds; then it is rejected with `no_leader`.
   */
  readonly leaderPatienceMs: number;
}

/** The engine of a node: finds the replica for each request, here or on another node. */
export class ReplicatedEngine implements Engine {
  private draining = false;
  private stopped: Promise<void> | undefined;
  private waitingForRoutes = 0;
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

  async write(command: ClientCommand, { timeoutMs }: { timeoutMs: number }): Promise<CommandOutcome> {
    this.refuseWhenDraining();
    const { routing, driver, log, clock, directory } = this.options;
    if (command.kind === 'streams' && directory.commandLevel < STREAMS_LEVEL) throw upgradePending();
    // Until every node supports these records, only its target recognizes the retry of a fork.
    if (
      command.kind === 'fork' &&
      command.step.action === 'key' &&
      directory.commandLevel < FORK_RECORDS_LEVEL
    )
      return { kind: 'done', commitSeq: 0 as CommitSeq, results: [] };
    routing.refuseOutside(command.ns);
    const replica = driver.get(routing.groupOf(command.ns));
    if (replica?.mayWrite(command.ns) !== true || !routing.knows(command.ns)) {
      return this.writeElsewhere(command, timeoutMs);
    }
    refuseWhenFull(log, command);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    try {
      return await this.propose(replica, command, deadlineMs);
    } catch (error) {
      if (!isLeaderless(error) && !isMoved(error)) throw error;
      return this.writeElsewhere(command, deadlineMs - clock.monotonicMs());
    }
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
        const outcome = await this.routed(request.ns, roundMs, (group, leftMs) => {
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

  private propose(replica: Replica, command: ClientCommand, deadlineMs: number): Promise<CommandOutcome> {
    const outcome = this.admit(replica, command, deadlineMs);
    this.options.tracer?.began('commit', replica.group, command, outcome);
    return outcome;
  }

  private admit(replica: Replica, command: ClientCommand, deadlineMs: number): Promise<CommandOutcome> {
    const { quotas } = this.options;
    if ((command.kind === 'write' || command.kind === 'streams') && quotas.restricts(command))
      return quotas.propose(replica, { command, bytes: this.encode(command), deadlineMs });
    return command.kind === 'streams'
      ? this.options.streams.propose(replica, command, deadlineMs)
      : replica.propose(this.encode(command), deadlineMs);
  }

  private encode(command: ClientCommand): Uint8Array {
    const { directory, clock } = this.options;
    if (directory.commandLevel < CLAIM_LEVEL && hasSchedule(command)) throw upgradePending();
    const readable = directory.commandLevel < EXACT_NUMBERS_LEVEL ? withDoubleNumbers(command) : command;
    const bytes = encodeCommand(supported(readable, directory.commandLevel), clock.wallMs());
    if (bytes.length > LIMITS.writeBytes) throw tooLarge(bytes.length, LIMITS.writeBytes);
    return bytes;
  }

  private writeElsewhere(command: ClientCommand, timeoutMs: number): Promise<CommandOutcome> {
    const { driver, clock, forwarding, log } = this.options;
    return this.routed(command.ns, timeoutMs, (group, leftMs) => {
      const replica = driver.get(group);
      if (replica?.isLeader !== true) {
        const outcome = forwarding.write(group, replica?.leader, this.encode(command), leftMs);
        this.options.tracer?.began('forward', group, command, outcome);
        return outcome;
      }
      if (!replica.mayWrite(command.ns)) throw moved();
      refuseWhenFull(log, command);
      return this.propose(replica, command, clock.monotonicMs() + leftMs);
    });
  }

  /**
   * Runs a request in the group that serves its namespace. Runs it again if the group refuses it because it does not
   * serve the namespace or has no leader: requests wait while a namespace moves or a leader is elected. A request that
   * was refused like this has had no effect.
   */
  private async routed<Answer>(
    ns: string,
    timeoutMs: number,
    run: (group: GroupId, leftMs: number) => Promise<Answer>,
  ): Promise<Answer> {
    const { routing, clock, leaderPatienceMs } = this.options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    let isWaiting = false;
    let isLed = true;
    let leaderDeadlineMs = deadlineMs;
    try {
      for (;;) {
        this.refuseWhenDraining();
        routing.refuseOutside(ns);
        const leftMs = deadlineMs - clock.monotonicMs();
        try {
          if (routing.knows(ns)) return await run(routing.groupOf(ns), leftMs);
        } catch (error) {
          isLed = !isLeaderless(error);
          if (!isLed) leaderDeadlineMs = Math.min(leaderDeadlineMs, clock.monotonicMs() + leaderPatienceMs);
          const isTransient = isLed
            ? isMoved(error)
            : clock.monotonicMs() + ROUTE_AGAIN_MS < leaderDeadlineMs;
          if (!isTransient) throw error;
        }
        if (leftMs <= ROUTE_AGAIN_MS) throw notReady();
        if (!isWaiting && this.waitingForRoutes >= ROUTE_WAITERS) throw overloaded();
        if (!isWaiting) this.waitingForRoutes += 1;
        isWaiting = true;
        do await this.pause(ROUTE_AGAIN_MS);
        while (!isLed && this.hasNoLeader(ns) && clock.monotonicMs() < leaderDeadlineMs);
      }
    } finally {
      if (isWaiting) this.waitingForRoutes -= 1;
    }
  }

  /** Whether this node holds the namespace's group while the group has no leader: a retry can't succeed yet. */
  private hasNoLeader(ns: string): boolean {
    const { driver, routing } = this.options;
    return !this.draining && driver.get(routing.groupOf(ns))?.leader === NO_MEMBER;
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.options.clock.after(ms, resolve));
  }

  async read(
    request: ReadRequest,
    { consistency, timeoutMs }: { consistency: Consistency; timeoutMs: number },
  ): Promise<ReadResponse> {
    this.refuseWhenDraining();
    const { routing, driver, clock, forwarding, directory } = this.options;
    // Before every node supports streams, there are none.
    if (request.kind === 'streams' && directory.commandLevel < STREAMS_LEVEL)
      return { outcome: { kind: 'streams', ids: [] }, commitSeq: 0 as CommitSeq };
    if (directory.commandLevel < levelOf(request)) throw upgradePending();
    routing.refuseOutside(request.ns);
    const replica = driver.get(routing.groupOf(request.ns));
    if (replica?.ownership.mayRead(request.ns) === true && routing.knows(request.ns)) {
      try {
        return await readFrom(replica, request, { consistency, timeoutMs, clock, driver });
      } catch (error) {
        if (!isMoved(error) && !isLeaderless(error)) throw error;
      }
    }
    return this.routed(request.ns, timeoutMs, (group, leftMs) => {
      const holder = driver.get(group);
      // An older node would return expiries as deletions.
      const isForMerge = request.kind === 'differences' && request.isForMerge;
      if (!holder && isForMerge && directory.commandLevel < FORK_RECORDS_LEVEL) throw upgradePending();
      return holder === undefined
        ? forwarding.read(group, request, consistency, leftMs)
        : readFrom(holder, request, { consistency, timeoutMs: leftMs, clock, driver });
    });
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
    this.refuseWhenDraining();
    this.options.routing.refuseOutside(ns);
    await history.reach(ns, from);
    this.refuseWhenDraining();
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
    if (this.draining) checks.push({ name: 'node', ok: false, detail: 'draining' });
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
    this.draining = true;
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

  private refuseWhenDraining(): void {
    if (this.draining) throw drainingError();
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
/** Delay before a request is routed again, and the maximum number of requests that wait for this. */
const ROUTE_AGAIN_MS = 20;
const ROUTE_WAITERS = 10_000;

/** The command level from which on nodes support a request, without ignoring a part of it. */
function levelOf(request: ReadRequest): number {
  switch (request.kind) {
    case 'erasure':
      return HISTORY_LEVEL;
    case 'leases':
    case 'streamList':
    case 'commits':
      return 5;
    case 'feed':
    case 'stream':
    case 'streams':
      return STREAMS_LEVEL;
    case 'copy':
    case 'differences':
    case 'forks':
    case 'timeline':
      return FORKS_LEVEL;
    case 'list':
      return request.at ? FORKS_LEVEL : 1;
    case 'query':
      if (request.at) return FORKS_LEVEL;
      return request.order === '-id' || request.ids !== undefined ? 3 : 1;
    case 'count':
    case 'matches':
    case 'namespaces':
    case 'objects':
    case 'segments':
      return 3;
    default:
      return 1;
  }
}

/** Gives a write exactly the options that every node supports. */
function supported(command: ClientCommand, level: number): ClientCommand {
  if (command.kind === 'erasure' && level < HISTORY_LEVEL) throw upgradePending();
  if (command.kind === 'remove' && level < 3) throw upgradePending();
  if (level < FORKS_LEVEL && (command.kind === 'fork' || 'merge' in command)) throw upgradePending();
  if (level < PROVENANCE_LEVEL && 'provenance' in command && command.provenance)
    return supported({ ...command, provenance: undefined }, level);
  if (command.kind === 'fork' && command.step.action === 'finish' && level < FORK_RECORDS_LEVEL)
    return { ...command, step: { ...command.step, keepsRecords: undefined } };
  if (command.kind !== 'write' || level < 2) return command;
  const { kind, ns, operations, idempotency, fence, provenance, merge } = command;
  const countsHistory = level < HISTORY_LEVEL ? undefined : true;
  const withCreatedAt = level < 3 ? undefined : true;
  return {
    kind,
    ns,
    operations,
    idempotency,
    fence,
    merge,
    provenance,
    budgetBytes: LIMITS.writeBytes,
    withCreatedAt,
    countsHistory,
  };
}

/** The level from which on history is counted in bytes and can be erased. */
const HISTORY_LEVEL = 5;
const PROVENANCE_LEVEL = 5;
const STREAMS_LEVEL = 4;
/** The level from which on whole namespaces can be read in the past, forked and merged. */
const FORKS_LEVEL = 5;
/** The level from which on origins record the keys of forks, and forks record their compacted deletions. */
const FORK_RECORDS_LEVEL = 6;
/** The level from which on objects have a start time and can be claimed. */
const CLAIM_LEVEL = 3;

function hasSchedule(command: ClientCommand): boolean {
  if (command.kind !== 'write') return false;
  return command.operations.some(
    (operation) =>
      operation.op === 'put' && (operation.notBeforeMs !== undefined || operation.attempts !== undefined),
  );
}

function notReady(): StateError {
  return new StateError('not_ready', 'The namespace is being moved, or not ready yet; try again shortly.', {
    retry_after: 1,
  });
}

function drainingError(): StateError {
  return new StateError('draining', 'This node is shutting down; use another one, or retry shortly.', {
    retry_after: 1,
  });
}
