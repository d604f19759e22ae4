import {
  type GroupId,
  type NamespacePattern,
  permitKey,
  RUN_IDS,
  RUN_TYPES,
  StateError,
  type WorkerSettings,
} from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { ReadOptions } from '../../protocol/reads';
import { compareOffers, type DueRequest, type Offer } from '../claims/offer-line';
import { agentNamesOf } from '../claims/run-desk';
import { GroupFailures } from './group-failures';
import type { LeaderPolls } from './leader-polls';
import type { PoolGroups } from './pool-groups';

/** A launcher asks again soon, so a slow group must not delay the tenants of the others for longer. */
const SLOW_GROUP_MS = 1_000;

export interface WorkRequest extends Pick<WorkerSettings, 'agents'> {
  readonly patterns: readonly NamespacePattern[];
  readonly permits: readonly { readonly ns: string; readonly name: string }[];
}

/** A permit is `elsewhere` if this region no longer serves its namespace, and `unknown` if it could not be read. */
export type PermitState =
  | { readonly state: 'valid'; readonly claimSeq: number; readonly running: number }
  | { readonly state: 'ended' | 'elsewhere' | 'unknown' };

export interface Work {
  /** The namespaces with a due run, in the order of their turns. */
  readonly due: readonly string[];
  readonly permits: readonly PermitState[];
  readonly failures: ReadonlyMap<GroupId, StateError>;
}

/** Reads the state from which a launcher decides which workers it starts and ends. */
export class DueWork {
  constructor(
    private readonly context: Pick<NodeContext, 'clock' | 'router' | 'routing'>,
    private readonly groups: PoolGroups,
    private readonly polls: LeaderPolls<DueRequest, readonly Offer[]>,
  ) {}

  async read({ patterns, agents, permits }: WorkRequest, options: ReadOptions): Promise<Work> {
    const request = { patterns, agents: agents && agentNamesOf({ agents, supportsWakes: true }) };
    const unread = new GroupFailures();
    const groups = this.groups.remembered(patterns).keys();
    const [offers, states] = await Promise.all([
      unread.ofAvailable(groups, (group) => this.dueIn(group, request)),
      Promise.all(
        permits.map(({ ns, name }) => this.stateOf(ns, name, { ...options, timeoutMs: SLOW_GROUP_MS })),
      ),
    ]);
    const names = offers
      .flat()
      .sort(compareOffers)
      .map(({ ns }) => ns);
    const due = [...new Set(names)].filter((ns) => this.context.routing.mayServe(ns));
    return { due, permits: states, failures: unread.errors };
  }

  private dueIn(group: GroupId, request: DueRequest): Promise<readonly Offer[]> {
    return new Promise((resolve, reject) => {
      const giveUp = (): void =>
        reject(new StateError('timeout', 'The leader of the group has not responded in time.'));
      const cancel = this.context.clock.after(SLOW_GROUP_MS, giveUp);
      this.polls.poll(group, request).then(resolve, reject).finally(cancel);
    });
  }

  private async stateOf(ns: string, permit: string, options: ReadOptions): Promise<PermitState> {
    const { router, routing } = this.context;
    if (!routing.mayServe(ns)) return { state: 'elsewhere' };
    const query = {
      kind: 'query',
      ns,
      prefix: RUN_IDS.run,
      type: RUN_TYPES.run,
      tags: { permit },
      order: 'id',
      limit: 1,
    } as const;
    try {
      const { outcome: found } = await router.read({ kind: 'lease', ns, key: permitKey(permit) }, options);
      if (found.kind !== 'lease') return { state: found.kind === 'absent' ? 'ended' : 'unknown' };
      const { outcome } = await router.read({ kind: 'count', ns, query }, options);
      if (outcome.kind !== 'count') return { state: 'unknown' };
      return { state: 'valid', claimSeq: found.lease.token, running: outcome.count };
    } catch (error) {
      if (error instanceof StateError) return { state: 'unknown' };
      throw error;
    }
  }
}
