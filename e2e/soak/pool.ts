// The runs of the pool: their tenants and agents, and the checks that only a pool needs.
import { AGENTS, EFFECT_MS, resultId } from './orders';
import type { Report } from './run-worker';
import { CLOCK_SLACK_MS, type Destination, storedIds } from './runs';
import type { Tenant } from './tenant';
import type { Tenants } from './tenants';
import { difference, type Load } from './workloads';

export function pool(load: Load, tenants: Tenants): Destination {
  const expired = new Set<Tenant>();
  return {
    kind: 'pool runs',
    withAddress: (label, random, send) =>
      tenants.lend(random, (tenant) => {
        const { name: namespace } = tenant;
        const agent = random.pick(AGENTS.parents);
        const check = async (reports: readonly Report[]): Promise<readonly (string | undefined)[]> => [
          ...reports.map((report) =>
            difference(
              `the handler of ${report.label}`,
              [report.namespace, report.agent],
              [namespace, report.label === label ? agent : AGENTS.child],
            ),
          ),
          overlap(label, reports),
          await takeResult(load, namespace, label, reports),
        ];
        // All tenants use the same ids and threads, so a worker that confuses two tenants gives a wrong output.
        return send({ namespace, id: `run-${++tenant.runs}`, agent, check });
      }),
    async leftovers() {
      for (const tenant of tenants.all.filter((tenant) => !expired.has(tenant))) {
        const ids = await storedIds(load.client, tenant.name, 'runs/');
        if (ids.length > 0) return ids.map((id) => `${id} in ${tenant.name}`);
        expired.add(tenant);
      }
      return [];
    },
  };
}

/** With a `max_running` of 1, the effects of two children follow each other. A repeated one may have lost its lease. */
function overlap(label: string, reports: readonly Report[]): string | undefined {
  const calls = reports.filter((report) => report.type === 'called' && report.label !== label);
  const [first, second] = calls;
  if (!first || !second || calls.length > 2 || first.label === second.label) return undefined;
  const apartMs = Math.abs(first.atMs - second.atMs);
  if (apartMs >= EFFECT_MS - CLOCK_SLACK_MS) return undefined;
  return `the children of ${label} began their effects ${apartMs} ms apart, in spite of max_running`;
}

/** Checks the object that the handler has written, and deletes it. In any other tenant, the journal reveals it. */
async function takeResult(
  { client, ledger }: Load,
  namespace: string,
  label: string,
  reports: readonly Report[],
): Promise<string | undefined> {
  const id = resultId(label);
  const [result] = await ledger.persist('pool runs', () => client.getMany(namespace, [id]));
  await ledger.persist('pool runs', () => client.deleteMatching(namespace, { prefix: id }));
  const charges = reports.flatMap((report) =>
    report.type === 'returned' && report.name === 'charge' ? report.receipt : [],
  );
  return difference(`${id} in ${namespace}`, result?.body, charges[0]);
}
