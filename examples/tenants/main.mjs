#!/usr/bin/env node
// Serves two tenants with one pool in each of three regions, and moves one of them in the middle of an approval.
import { parseArgs } from 'node:util';
import { startRegions } from './regions.mjs';

const { values } = parseArgs({ options: { port: { type: 'string', default: '8181' } } });
/** @param {string} line */
const print = (line) => void process.stdout.write(`${line}\n`);

print('starting three regions');
const regions = await startRegions(Number(values.port));
const stop = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void regions.stop().then(() => process.exit(1)));

// Starting the cluster has also built the SDK. Outside of this repository: '@agentstate/client'.
const { Client } = await import('#client');

/**
 * Serves every tenant whose data may be in this region.
 * @param {string} region
 * @returns {Promise<void>}
 */
function servePool(region) {
  /** @param {import('#client').RunContext<{amount: number}>} run */
  async function refund(run) {
    const { amount } = run.input;
    await run.once('check', () => print(`${region} checks the order of ${run.namespace}`));
    if (!(await run.ask('approve', { amount }))) return 'declined';
    await run.once('pay', () => print(`${region} pays ${amount} euros for ${run.namespace}`));
    return 'paid';
  }
  const runs = new Client(regions.endpoints[region], { token: null }).runs('t/*');
  // After a move, the old region can't release the run's lease. The new pool continues when that has expired.
  return runs.serve({ refund }, { concurrency: 8, ttlSeconds: 5, signal: stop.signal });
}

async function demonstrate() {
  // The backend has an endpoint in each region, so its requests follow the tenants.
  const backend = new Client(Object.values(regions.endpoints), { token: null });
  /** @type {(tenant: string, region: string) => Promise<unknown>} */
  const pin = (tenant, region) =>
    backend.setSettings(tenant, { regions: [region], replicas: 1 }, { wait: true });

  await backend.setSettings('t/*', { max_running: 4 }, { wait: true });
  await pin('t/acme', 'eu-west-1');
  await pin('t/globex', 'ap-southeast-1');
  for (const [tenant, amount] of [
    ['t/acme', 40],
    ['t/globex', 25],
  ]) {
    const runs = backend.runs(tenant);
    await runs.send('order-7', { amount }, { id: 'refund-1', agent: 'refund' });
    print(`${tenant} is ${(await runs.wait('refund-1')).status} for an approval`);
  }

  print('moving t/acme to us-west-2');
  await pin('t/acme', 'us-west-2');
  for (const tenant of ['t/acme', 't/globex']) {
    const runs = backend.runs(tenant);
    await runs.answer('refund-1', 'approve', true);
    print(`${tenant}: ${(await runs.wait('refund-1')).output}`);
  }

  for (const [region, endpoint] of Object.entries(regions.endpoints)) {
    const runs = await new Client(endpoint, { token: null }).runs('t/*').list();
    print(`${region} has the runs of: ${runs.map(({ namespace }) => namespace).join(', ') || 'no tenant'}`);
  }
}

const pools = Promise.all(Object.keys(regions.endpoints).map(servePool));
try {
  await Promise.race([demonstrate(), pools]);
} finally {
  stop.abort();
  await pools.finally(regions.stop);
}
