import {
  type GroupId,
  type NamespacePattern,
  RUN_STATES,
  type RunCount,
  type RunState,
  type StateError,
} from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { ReadOptions } from '../../protocol/reads';
import { GroupFailures } from './group-failures';
import type { Leads } from './pool-groups';

export type StateCounts = Record<RunState, number>;

/** The unfinished and the failed runs of one namespace and agent. */
export interface AgentRuns {
  readonly ns: string;
  readonly agent: string | null;
  readonly counts: StateCounts;
  /** The time since which its oldest run waits for a worker. */
  dueMs?: number | undefined;
}

export interface RunSummary {
  readonly counts: StateCounts;
  /** The oldest backlog first, then the most failures. */
  readonly agents: readonly AgentRuns[];
  /** All namespaces whose runs it has counted. */
  readonly namespaces: ReadonlySet<string>;
  /** The groups whose runs are missing. */
  readonly failures: ReadonlyMap<GroupId, StateError>;
}

const noCounts = (): StateCounts => Object.fromEntries(RUN_STATES.map((state) => [state, 0])) as StateCounts;

/** Adds up the counts of the index of runs. The groups are read page by page, so concurrent changes can count twice or not at all. */
export async function summarizeRuns(
  { router, routing }: Pick<NodeContext, 'router' | 'routing'>,
  { patterns, leads }: { readonly patterns: readonly NamespacePattern[]; readonly leads: Leads },
  options: ReadOptions,
): Promise<RunSummary> {
  const counts = noCounts();
  const agents = new Map<string, AgentRuns>();
  const namespaces = new Set<string>();
  const add = ({ ns, agent, state, count, dueMs }: RunCount): void => {
    counts[state] += count;
    namespaces.add(ns);
    if (state === 'done' || state === 'stopped' || state === 'retried') return;
    const key = JSON.stringify([ns, agent]);
    const runs = agents.get(key) ?? { ns, agent, counts: noCounts() };
    agents.set(key, runs);
    runs.counts[state] += count;
    runs.dueMs ??= dueMs;
  };
  const readGroup = async (group: GroupId): Promise<void> => {
    const ns = leads.get(group) as string;
    let cursor: string | undefined;
    do {
      const { outcome } = await router.read({ kind: 'runCounts', ns, patterns, cursor }, options);
      if (outcome.kind !== 'runCounts') throw new Error(`expected counts of runs, got ${outcome.kind}`);
      for (const count of outcome.counts) if (routing.mayServe(count.ns)) add(count);
      cursor = outcome.nextCursor;
    } while (cursor !== undefined);
  };
  const unread = new GroupFailures();
  await unread.ofAvailable(leads.keys(), readGroup);
  return { counts, agents: [...agents.values()].sort(compareUrgency), namespaces, failures: unread.errors };
}

function compareUrgency(left: AgentRuns, right: AgentRuns): number {
  const [leftMs, rightMs] = [left.dueMs ?? Number.MAX_VALUE, right.dueMs ?? Number.MAX_VALUE];
  return (
    leftMs - rightMs ||
    right.counts.failed - left.counts.failed ||
    right.counts.waiting - left.counts.waiting ||
    Number(left.ns > right.ns) - Number(left.ns < right.ns)
  );
}
