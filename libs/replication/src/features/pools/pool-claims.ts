import {
  type ClaimRequest,
  type CommandOutcome,
  type ErrorCode,
  type GroupId,
  type NamespacePattern,
  StateError,
  type WorkerSettings,
} from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { ClaimLimits } from '../claims/claim-desk';
import type { ClaimsPart } from '../claims/claims-part';
import { keyOfPool, type Offers, type OffersRequest } from '../claims/offer-line';
import { agentNamesOf } from '../claims/run-desk';
import type { LeaderPolls } from './leader-polls';
import { OfferBoard, type Turn } from './offer-board';
import type { PoolGroups } from './pool-groups';

/** A board without claims stops polling after this time. */
const IDLE_MS = 30_000;
/** After these errors of one namespace, the claim continues with the others. */
const OF_ONE_NAMESPACE: readonly ErrorCode[] = ['no_leader', 'not_ready', 'timeout', 'region_not_allowed'];

/** A claim of runs in all namespaces that match a pattern. It has no idempotency key, because those belong to a namespace. */
export interface PoolClaim extends Omit<ClaimRequest, 'ns' | 'idempotency' | 'runs'> {
  readonly patterns: readonly NamespacePattern[];
  readonly runs: WorkerSettings;
  /** The owner of the worker's token. Such owners share the places for pools evenly. */
  readonly tokenOwner?: string | undefined;
  /** Returns the runs that the rate limits of a namespace allow. With 0, it is offered again after the next poll. */
  readonly allowanceOf?: (ns: string) => number;
}

export interface NamespaceClaim {
  readonly ns: string;
  /** Its results are each run and its lease. */
  readonly outcome: Extract<CommandOutcome, { kind: 'done' }>;
}

export interface PoolClaimed {
  readonly claims: readonly NamespaceClaim[];
  /** Set if the runs of some groups can't be claimed. */
  readonly warning?: string | undefined;
}

/** Turns the claim of a pool into ordinary claims of the namespaces whose turn it is. */
export class PoolClaims {
  private readonly boards = new Map<string, OfferBoard>();
  private rounds = 0;

  constructor(
    private readonly context: Pick<NodeContext, 'clock' | 'member' | 'routing' | 'router'>,
    private readonly parts: {
      readonly groups: PoolGroups;
      readonly polls: LeaderPolls<OffersRequest, Offers>;
      readonly claims: ClaimsPart['operations'];
    },
  ) {}

  async claim(
    { patterns, allowanceOf, tokenOwner, ...request }: PoolClaim,
    limits: ClaimLimits,
  ): Promise<PoolClaimed> {
    const { clock, router } = this.context;
    const endMs = clock.monotonicMs() + request.waitMs;
    router.refuseWhenDraining();
    const board = this.boardOf(patterns, request.runs, tokenOwner);
    await board.refresh({ isForced: request.waitMs === 0 });
    while (!router.isDraining && !limits.signal.aborted && clock.monotonicMs() < endMs + limits.timeoutMs) {
      const turns = await board.take(request.limit, Math.max(0, endMs - clock.monotonicMs()), limits.signal);
      if (turns.length === 0) break;
      const admitted = turns
        .map(({ ns, limit }) => ({ ns, limit: Math.min(limit, Math.ceil(allowanceOf?.(ns) ?? limit)) }))
        .filter(({ limit }) => limit > 0);
      const claims = await this.claimTurns(admitted, request, limits);
      if (claims.length > 0) return { claims, warning: warningOf(board.failures.errors) };
    }
    router.refuseWhenDraining();
    // The pattern may have left this region during the wait.
    this.parts.groups.remembered(patterns);
    const { errors, isTotal } = board.failures;
    const [error] = errors.values();
    if (error && (isTotal || this.isCutOff(board))) throw error;
    return { claims: [], warning: warningOf(errors) };
  }

  leaderChanged(group: GroupId): void {
    for (const board of this.boards.values()) board.restart(group);
  }

  tick(): void {
    const fromMs = this.context.clock.monotonicMs() - IDLE_MS;
    for (const [key, board] of this.boards) {
      try {
        if (board.isUnusedSince(fromMs)) this.close(key);
        else this.update(board);
      } catch (error) {
        if (!(error instanceof StateError)) throw error;
        // Its claims get the same error.
        this.close(key);
      }
    }
  }

  /** Ends the waits of this node's clients. */
  drain(): void {
    for (const key of this.boards.keys()) this.close(key);
  }

  private boardOf(
    patterns: readonly NamespacePattern[],
    worker: WorkerSettings,
    owner: string | undefined,
  ): OfferBoard {
    const groups = this.parts.groups.remembered(patterns).keys();
    const pool = { patterns, agents: agentNamesOf(worker) };
    const board =
      this.boards.get(keyOfPool(pool)) ?? new OfferBoard(pool, this.parts.polls, this.context, owner);
    this.boards.set(keyOfPool(pool), board);
    board.follow(groups);
    return board;
  }

  private update(board: OfferBoard): void {
    board.follow(this.parts.groups.remembered(board.pool.patterns).keys());
    if (this.isCutOff(board)) board.endWaits();
  }

  private isCutOff({ pool, failures }: OfferBoard): boolean {
    return this.parts.groups.isCutOff(pool.patterns, (group) => failures.errors.has(group));
  }

  private close(key: string): void {
    this.boards.get(key)?.close();
    this.boards.delete(key);
  }

  /** Runs that have started must reach their worker, so an error is thrown only if there are none. */
  private async claimTurns(
    turns: readonly Turn[],
    request: Omit<PoolClaim, 'patterns' | 'allowanceOf'>,
    limits: ClaimLimits,
  ): Promise<readonly NamespaceClaim[]> {
    const claims: NamespaceClaim[] = [];
    const errors: unknown[] = [];
    // The worker has room for only one suspect, so the namespaces take turns in offering one.
    const offering = this.rounds++ % Math.max(1, turns.length);
    const claimOne = async ({ ns, limit }: Turn, at: number): Promise<void> => {
      const runs = { ...request.runs, takesSuspect: request.runs.takesSuspect && at === offering };
      const outcome = await this.parts.claims.claim({ ...request, runs, ns, limit, waitMs: 0 }, limits);
      if (outcome.kind === 'done' && outcome.results.length > 0) claims.push({ ns, outcome });
    };
    await Promise.all(
      turns.map((turn, at) => claimOne(turn, at).catch((error: unknown) => errors.push(error))),
    );
    const concernsAll = (error: unknown): boolean =>
      !(error instanceof StateError && OF_ONE_NAMESPACE.includes(error.code));
    if (claims.length === 0 && errors.some(concernsAll)) throw errors.find(concernsAll) as Error;
    const order = turns.map(({ ns }) => ns);
    return claims.sort((left, right) => order.indexOf(left.ns) - order.indexOf(right.ns));
  }
}

function warningOf(errors: ReadonlyMap<GroupId, Error>): string | undefined {
  const [error] = errors.values();
  return error && `The runs in group ${[...errors.keys()].join(', ')} can't be claimed. ${error.message}`;
}
