// Finds the things that need an operator in the responses of the server.
import type { NamespaceTotals } from '#client';
import { type Cluster, type Placement, settingOf } from '../api/admin';
import { hrefOfAgent } from '../runs/backlog';
import { isOld, type Overview } from '../runs/overview';
import { hrefOf } from '../shell/route';
import { count, duration, namespacesOf, number, size } from '../values/format';

/** The share of a quota from which it needs attention. */
const NEARLY_USED = 0.9;
/** The view Runs has the other causes and backlogs. */
const WORST = 2;

export interface Concern {
  readonly tone: 'warn' | 'bad';
  readonly kind: string;
  readonly text: string;
  readonly href: string;
}

export function runConcerns({ causes, agents }: Overview, pattern: string, nowMs: number): Concern[] {
  const failures = causes.slice(0, WORST).map(({ pattern: group, example, runs }): Concern => ({
    tone: 'bad',
    kind: 'Failed',
    text: `${count(runs.length, 'run')} in ${namespacesOf(runs)}: ${example}`,
    href: hrefOf({ view: 'runs', q: pattern, status: 'failed', group }),
  }));
  const old = agents.filter((row) => isOld(row, nowMs)).slice(0, WORST);
  const backlogs = old.map((row): Concern => {
    const age = duration(nowMs - Date.parse(row.oldest_due_at!));
    const worker = row.agent === null ? 'a worker' : `a worker of agent ${row.agent}`;
    const text = `${row.namespace} has waited ${age} for ${worker}, with ${count(row.queued, 'queued run')}`;
    return { tone: 'warn', kind: 'Backlog', text, href: hrefOfAgent(row) };
  });
  return [...failures, ...backlogs];
}

export function clusterConcerns({ nodes, groups, heavy_callers: callers = [] }: Cluster): Concern[] {
  const href = hrefOf({ view: 'cluster' });
  const concerns: Concern[] = [];
  const add = (tone: Concern['tone'], kind: string, text: string): number =>
    concerns.push({ tone, kind, text, href });
  for (const { node_id: id, alive, disk } of nodes) {
    if (!alive) add('bad', 'Cluster', `${id} is down`);
    if (disk && disk.free_bytes < disk.margin_bytes)
      add('bad', 'Disk', `The disk of ${id} is nearly full: ${size(disk.free_bytes)} free`);
    for (const { detail } of disk?.waits ?? []) add('warn', 'Disk', detail);
  }
  for (const { group_id: id, damage, unhealthy = [] } of groups)
    for (const problem of [...damage, ...unhealthy]) add('bad', 'Cluster', `Group ${id} on ${problem}`);
  const leaderless = groups.filter(({ leader }) => leader === null).length;
  if (leaderless > 0) add('bad', 'Cluster', `${count(leaderless, 'group')} without a leader`);
  const small = groups.filter((group) => group.under_replicated).length;
  // A single node never has enough replicas.
  if (small > 0 && nodes.length > 1) add('warn', 'Cluster', `${count(small, 'group')} with too few replicas`);
  for (const { node_id: id, ns, refused } of callers)
    if (refused > 0)
      add('warn', 'Load', `${id} has refused ${count(refused, 'request')}${ns && ` of ${ns}`}`);
  return concerns;
}

export function quotaConcerns(
  totals: readonly NamespaceTotals[],
  placements: readonly Placement[],
): Concern[] {
  return totals.flatMap(({ ns, ...used }) =>
    (['objects', 'bytes'] as const).flatMap((resource): Concern | [] => {
      const limit = settingOf(placements, ns, ({ quota }) => quota?.[resource]);
      if (limit === undefined || used[resource] < NEARLY_USED * limit) return [];
      const amounts =
        resource === 'bytes'
          ? `${size(used.bytes)} of ${size(limit)}`
          : `${number(used.objects)} of ${count(limit, 'object')}`;
      const tone = used[resource] < limit ? 'warn' : 'bad';
      return { tone, kind: 'Quota', text: `${ns} uses ${amounts}`, href: hrefOf({ view: 'namespace', ns }) };
    }),
  );
}
