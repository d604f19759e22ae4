import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { place } from '../launcher/namespace-admin';
import { RecordedClients } from '../launcher/recording/recorded-clients';

const NS = 'agent://home';
const ONE_WAY_MS = 40;

/**
 * Goal: the loss of a namespace's home region loses no write, and its leader serves no old data under its lease. Method:
 * cut the region off under load on every node, including its own, and check all responses to the clients.
 */
test('another region takes over from a home region that is cut off, and hands back afterwards', async () => {
  await Cluster.with({ nodes: 3, regions: ['us', 'eu', 'ap'] }, async (cluster) => {
    cluster.slowDown(ONE_WAY_MS);
    const home = await cluster.leader();
    await place(home, NS, { home_region: cluster.regionOf(home), reads: 'lease' });
    const leadsAgain = () => until('the home region to lead', async () => (await cluster.leader()) === home);
    await leadsAgain();
    const clients = new RecordedClients(cluster, { ns: NS, clients: 9, agents: 2, keys: 24 });
    await clients.writes(100);

    const cutAtMs = performance.now();
    cluster.isolate(home);
    await cluster.leader(1, () => cluster.others(home));
    await clients.writes(100);
    const pauseMs = clients.longestPauseMs(cutAtMs);

    cluster.heal();
    cluster.slowDown(ONE_WAY_MS);
    await cluster.converged();
    await leadsAgain();
    await clients.writes(50);
    // The checks read every object through every node, one after the other.
    cluster.slowDown(0);
    expect(await clients.check()).toEqual([]);
    console.log(`no write for ${pauseMs.toFixed(0)} ms; ${clients.summary}`);
  });
});
