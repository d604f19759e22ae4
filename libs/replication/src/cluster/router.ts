import {
  type ClientCommand,
  type CommandOutcome,
  type CommitSeq,
  type GroupId,
  NO_MEMBER,
  type ReadRequest,
  StateError,
} from '#contracts';
import { drainingError, isMoved, noLeader, overloaded, upgradePending } from '../errors';
import { fitCommand } from '../group/command-rules';
import type { Driver } from '../group/driver';
import { isLeaderless } from '../group/leader-patience';
import { needsLeader, readFrom } from '../group/replica-reads';
import { isUnreadable, Unreadable } from '../group/state-corruption';
import type { Forwarding } from '../peers/forwarding';
import type { Clock } from '../ports';
import { FORK_RECORDS_LEVEL, STREAMS_LEVEL } from '../protocol/levels';
import { levelOfRead, type ReadOptions, type ReadResponse, type RequestOptions } from '../protocol/reads';
import type { Directory } from './directory';
import { refuseLostName } from './lost-names';
import type { Routing } from './routing';

export interface RouterOptions {
  readonly driver: Driver;
  readonly routing: Routing;
  readonly directory: Pick<Directory, 'commandLevel' | 'groups' | 'namespaces' | 'patterns' | 'groupOf'>;
  readonly region: string;
  readonly forwarding: Forwarding;
  readonly clock: Clock;
  /** Whether the group is damaged here, and no other node should have it. */
  readonly isLost: (group: GroupId) => boolean;
  /**
   * Maximum time that a request waits for its group's leader, in milliseconds; then it is rejected with `no_leader`.
   */
  readonly leaderPatienceMs: number;
}

/** Delay before a request is routed again, and the maximum number of requests that wait for this. */
const ROUTE_AGAIN_MS = 20;
const ROUTE_WAITERS = 10_000;
/** Time that a request waits for a namespace that is moving to this region. A hand-over is shorter, a copy may not be. */
const ARRIVAL_WAIT_MS = 1_000;

/** Takes the requests of clients to the group that serves their namespace, on this node or on another one. */
export class Router {
  private draining = false;
  private waitingForRoutes = 0;
  private readonly callListeners: ((ns: string) => void)[] = [];

  constructor(private readonly options: RouterOptions) {}

  /** The highest level of commands that every node of the cluster supports. */
  get commandLevel(): number {
    return this.options.directory.commandLevel;
  }

  get isDraining(): boolean {
    return this.draining;
  }

  /** Rejects all further requests with `draining`. */
  drain(): void {
    this.draining = true;
  }

  refuseWhenDraining(): void {
    if (this.draining) throw drainingError();
  }

  /** Calls `listener` for each request of this node's clients that needs the leader. It must be very quick. */
  onCall(listener: (ns: string) => void): void {
    this.callListeners.push(listener);
  }

  /** Reports such a request. `write` and `read` do that themselves. */
  noteCall(ns: string): void {
    for (const listener of this.callListeners) listener(ns);
  }

  /** See `Engine.write`. */
  async write(command: ClientCommand, { timeoutMs, subject }: RequestOptions): Promise<CommandOutcome> {
    this.refuseWhenDraining();
    const { routing, driver, clock, forwarding } = this.options;
    routing.refuseOutside(command.ns);
    this.noteCall(command.ns);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const replica = driver.get(routing.groupOf(command.ns));
    if (replica?.isLeader === true && routing.knows(command.ns)) {
      try {
        return await replica.proposals.submit({
          command: fitCommand(command, this.commandLevel),
          deadlineMs,
          subject,
        });
      } catch (error) {
        if (!isLeaderless(error) && !isMoved(error)) throw error;
      }
    }
    return this.routed(command.ns, deadlineMs - clock.monotonicMs(), (group, leftMs) =>
      forwarding.submit(group, fitCommand(command, this.commandLevel), leftMs, subject),
    );
  }

  /** See `Engine.read`. */
  async read(request: ReadRequest, options: ReadOptions): Promise<ReadResponse> {
    this.refuseWhenDraining();
    const { routing, driver, forwarding, directory, clock } = this.options;
    // Before every node supports streams, there are none.
    if (request.kind === 'streams' && directory.commandLevel < STREAMS_LEVEL)
      return { outcome: { kind: 'streams', ids: [] }, commitSeq: 0 as CommitSeq };
    if (directory.commandLevel < levelOfRead(request)) throw upgradePending();
    routing.refuseOutside(request.ns);
    if (options.consistency.kind === 'linearizable') this.noteCall(request.ns);
    const startMs = clock.monotonicMs();
    const replica = driver.get(routing.groupOf(request.ns));
    if (
      replica?.ownership.mayRead(request.ns) === true &&
      routing.knows(request.ns) &&
      !needsLeader(replica, options)
    ) {
      try {
        return await readFrom(replica, request, options, this.options);
      } catch (error) {
        if (!isMoved(error) && !isLeaderless(error) && !isUnreadable(error)) throw error;
      }
    }
    const leftMs = Math.max(1, options.timeoutMs - (clock.monotonicMs() - startMs));
    return this.routed(request.ns, leftMs, (group, timeoutMs) => {
      const left = { ...options, timeoutMs };
      const holder = driver.get(group);
      // An older node would return expiries as deletions.
      const isForMerge = request.kind === 'differences' && request.isForMerge;
      const isElsewhere = holder === undefined || needsLeader(holder, options);
      if (isElsewhere && holder?.leader === NO_MEMBER) throw noLeader();
      if (isElsewhere && isForMerge && directory.commandLevel < FORK_RECORDS_LEVEL) throw upgradePending();
      const forward = (): Promise<ReadResponse> => forwarding.read(group, request, left);
      if (isElsewhere) return forward();
      return readFrom(holder, request, left, this.options).catch((error: unknown) => {
        if (isUnreadable(error)) return forward();
        throw error;
      });
    });
  }

  /**
   * Runs a request in the group that serves its namespace. Runs it again if the group refuses it because it does not
   * serve the namespace or has no leader: requests wait while a namespace moves or a leader is elected. A request that
   * was refused like this has had no effect.
   */
  async routed<Answer>(
    ns: string,
    timeoutMs: number,
    run: (group: GroupId, leftMs: number) => Promise<Answer>,
  ): Promise<Answer> {
    const { routing, directory, clock, leaderPatienceMs } = this.options;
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
          if (!isLed || isMoved(error)) refuseLostName(ns, directory);
          if (!isLed && this.options.isLost(routing.groupOf(ns))) throw new Unreadable();
          if (!isLed) leaderDeadlineMs = Math.min(leaderDeadlineMs, clock.monotonicMs() + leaderPatienceMs);
          const isTransient = isLed
            ? isMoved(error)
            : clock.monotonicMs() + ROUTE_AGAIN_MS < leaderDeadlineMs;
          if (!isTransient) throw error;
        }
        this.refuseOverdue(ns, timeoutMs - leftMs, leftMs);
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

  /** Ends the wait for a route. It ends early if other regions serve the namespace, so that the client can use those. */
  private refuseOverdue(ns: string, waitedMs: number, leftMs: number): void {
    const { directory, routing, region } = this.options;
    const regions = directory.groups.get(routing.groupOf(ns))?.regions;
    if (waitedMs >= ARRIVAL_WAIT_MS && regions?.includes(region) === false) throw notArrived(regions);
    if (leftMs <= ROUTE_AGAIN_MS) throw notReady();
  }

  /** Whether this node holds the namespace's group while the group has no leader: a retry can't succeed yet. */
  private hasNoLeader(ns: string): boolean {
    const { driver, routing } = this.options;
    return !this.draining && driver.get(routing.groupOf(ns))?.leader === NO_MEMBER;
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.options.clock.after(ms, resolve));
  }
}

function notArrived(regions: readonly string[]): StateError {
  return new StateError(
    'not_ready',
    'The namespace is being moved to this region. Until it has arrived, use a node in one of serving_regions.',
    { retry_after: 1, serving_regions: regions },
  );
}

function notReady(): StateError {
  return new StateError('not_ready', 'The namespace is being moved, or not ready yet; try again shortly.', {
    retry_after: 1,
  });
}
