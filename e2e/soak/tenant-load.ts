// The life of tenants: writes, refusals by their quota, rewinds, and removals that make room for new tenants.
import type { BatchOperation } from '#client';
import type { SeededStream } from '#testkit';
import type { MarkerSearch } from './markers';
import type { Receipts } from './receipts';
import { storedIds } from './runs';
import type { Moment, Tenant } from './tenant';
import { QUOTA_OBJECTS, type Tenants } from './tenants';
import { difference, type Load, pause } from './workloads';

const REMOVALS_PER_WAVE = 10;
const WRITE_PAUSE_MS = 500;
const QUOTA_PAUSE_MS = 10_000;
const WRITES_PER_REWIND = 6;

interface Parts {
  readonly tenants: Tenants;
  readonly receipts: Receipts;
  readonly search: MarkerSearch;
  readonly historySeconds: number;
}

/** Runs the load of the tenants until the end. */
export async function runTenants(load: Load, parts: Parts): Promise<void> {
  const { ledger, end } = load;
  const repeat = async (
    kind: string,
    pauseMs: number,
    work: (tenant: Tenant, random: SeededStream) => Promise<void>,
  ): Promise<void> => {
    const random = load.random.fork(kind);
    ledger.count(kind, 0);
    while (!end.aborted) {
      await parts.tenants.lend(random, (tenant) =>
        work(tenant, random).catch((error: unknown) =>
          ledger.fault(`${kind}: ${tenant.name}: ${String(error)}`),
        ),
      );
      await pause(pauseMs, end);
    }
  };
  await Promise.all([
    repeat('tenants', WRITE_PAUSE_MS, async (tenant, random) => {
      await tenant.change(random);
      if (random.chance(0.1)) ledger.judge('tenants', await tenant.problem());
    }),
    repeat('quotas', QUOTA_PAUSE_MS, (tenant) => exceedQuota(load, tenant)),
    repeat('rewinds', WRITE_PAUSE_MS, (tenant, random) => rewind(load, tenant, random, parts.historySeconds)),
    replaceTenants(load, parts),
  ]);
}

async function exceedQuota({ packages: { sdk }, client, ledger }: Load, { name }: Tenant): Promise<void> {
  const operations = Array.from({ length: QUOTA_OBJECTS }, (_, at): BatchOperation => ({
    op: 'put',
    id: `excess-${at}`,
  }));
  const outcome = await ledger
    .persist('quotas', () => client.batch(name, operations))
    .then(
      () => 'accepted',
      (error: unknown) => (error instanceof sdk.ApiError ? error.code : String(error)),
    );
  ledger.judge('quotas', difference(`a batch above the quota of ${name}`, outcome, 'quota_exceeded'));
}

/** Writes for up to a quarter of the history's retention, and rewinds to one of these writes. */
async function rewind(
  load: Load,
  tenant: Tenant,
  random: SeededStream,
  historySeconds: number,
): Promise<void> {
  const {
    packages: { sdk },
    ledger,
    end,
  } = load;
  const historyMs = historySeconds * 1_000;
  const startMs = Date.now();
  const moments: Moment[] = [];
  while (moments.length < WRITES_PER_REWIND) {
    moments.push(await tenant.change(random));
    await pause(random.between(0, historyMs / 4 / WRITES_PER_REWIND), end);
  }
  try {
    await tenant.rewind(random.pick(moments.slice(0, -1)));
    ledger.judge('rewinds', await tenant.problem());
  } catch (error) {
    const hasExpired = error instanceof sdk.CompactedError && Date.now() - startMs >= historyMs;
    if (!hasExpired) throw error;
    ledger.lateChecks++;
  }
}

/** In each wave, removes the oldest tenants and creates as many new ones. Some get the name of a removed one. */
async function replaceTenants(load: Load, parts: Parts): Promise<void> {
  const { ledger } = load;
  const { tenants, receipts } = parts;
  const random = load.random.fork('removals');
  ledger.count('removals', 0);
  await receipts.inEachWave(async () => {
    const retired = tenants.retire(REMOVALS_PER_WAVE);
    try {
      for (const tenant of retired) ledger.judge('tenants', await tenant.problem());
      await Promise.all(retired.map((tenant) => remove(load, parts, tenant)));
      for (const { name } of retired) await tenants.add(random, random.chance(0.2) ? name : undefined);
    } catch (error) {
      ledger.fault(`removals: ${String(error)}`);
    }
  });
}

async function remove(
  { client, ledger }: Load,
  { tenants, receipts, search }: Parts,
  { name, markers }: Tenant,
): Promise<void> {
  // The oldest live tenant is the control: every node has its data, and the next wave removes it.
  const control = tenants.all[0]!.markers;
  await ledger.persist('removals', () => client.removeNamespace(name));
  await receipts.wait(() => client.removal(name));
  const [ids, listed, problemInFiles] = await Promise.all([
    ledger.persist('removals', () => storedIds(client, name)),
    tenants.listed(),
    search.problem(markers, control),
  ]);
  const found = { ids: ids.slice(0, 5), isListed: listed.includes(name) };
  ledger.judge('removals', difference(name, found, { ids: [], isListed: false }), problemInFiles);
}
