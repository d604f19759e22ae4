import { Client } from '../../sdks/typescript/client/src';
import { exposeNodeDispatcher } from '../../sdks/typescript/client/testing/node-dispatcher';
import { Cluster } from '../launcher/cluster';
import { until } from '../../tools/launcher/until';

/** Less than the wait of a claim, whose end would also move its worker to another node. */
const DEADLINE_MS = 45_000;

/**
 * Goal: workers leave a node that still responds, but is cut off from its cluster. Method: the worker of a pool and that
 * of a single namespace each hold a run that waits for an answer. Their node is then isolated until the end of the test.
 */
test('workers get answers and new runs while their node is cut off', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    exposeNodeDispatcher();
    const sick = await cluster.leader();
    const healthy = cluster.others(sick).map(({ url }) => url);
    const clientOf = (endpoints: string[]): Client =>
      new Client({ endpoints, token: null, warn: () => undefined });
    const sender = clientOf(healthy);
    const stop = new AbortController();
    const options = { concurrency: 2, signal: stop.signal, onError: () => undefined };
    const workers = ['t/*', 'single'].map((served) =>
      clientOf([sick.url, ...healthy])
        .runs<string>(served)
        .serve((run) => (run.input === 'ask' ? run.ask('approve', null) : Promise.resolve('new')), options),
    );
    const namespaces = ['t/a', 'single'].map((name) => sender.runs<string>(name));
    const reach = (id: string, status: string): Promise<unknown> =>
      Promise.all(
        namespaces.map((runs) =>
          until(`${id} to be ${status}`, async () => (await runs.get(id)).status === status, DEADLINE_MS),
        ),
      );
    try {
      for (const runs of namespaces) await runs.send('a', 'ask', { id: 'asking' });
      await reach('asking', 'waiting');
      cluster.isolate(sick);
      for (const runs of namespaces) {
        await runs.answer('asking', 'approve', 'yes');
        await runs.send('b', 'return', { id: 'later' });
      }
      await Promise.all([reach('asking', 'done'), reach('later', 'done')]);
      for (const runs of namespaces)
        expect([await runs.get('asking'), await runs.get('later')]).toMatchObject([
          { output: 'yes' },
          { output: 'new' },
        ]);
    } finally {
      cluster.heal();
      stop.abort();
      await Promise.all(workers);
    }
  });
}, 180_000);
