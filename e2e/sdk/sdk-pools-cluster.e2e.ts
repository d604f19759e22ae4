import { Client, type Run, type RunHandler, type RunStatus } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { whileServing } from '../launcher/served-run';

const reaches = (client: Client, { namespace = '', id }: Run, status: RunStatus) =>
  until(`the status ${status} in ${namespace}`, async () => {
    const run = await client.runs(namespace).get(id);
    return run.status === status && run;
  });

/** Returns a handler that records its effects, before and after an approval. */
const approving =
  (worker: string, effects: string[]): RunHandler =>
  async ({ once, ask, namespace }) => {
    await once('quote', () => effects.push(`quote ${namespace}`));
    await ask('sure');
    await once('pay', () => effects.push(`pay ${namespace}`));
    return worker;
  };

/** Goal: a pool continues without its leader. Method: kill the node that it uses while its handlers wait. */
test('a pool gets answers, stops and new tenants after its leader was killed', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const leader = await cluster.leader();
    const connect = () =>
      new Client(
        [leader, ...cluster.others(leader)].map(({ url }) => url),
        { token: null },
      );
    const client = connect();
    const effects: string[] = [];
    const options = { concurrency: 4, suspendAfterSeconds: 86_400, ttlSeconds: 3_600 };
    const waiting = async (ns: string) => reaches(client, await client.runs(ns).send('t', null), 'waiting');
    await whileServing(connect().runs('t/*'), approving('pool', effects), options, async () => {
      const [first, stopped] = [await waiting('t/a'), await waiting('t/b')];
      await leader.kill();
      await client.runs('t/a').answer(first.id, 'sure', true);
      await client.runs('t/b').stop(stopped.id);
      const later = await waiting('t/c');
      await client.runs('t/c').answer(later.id, 'sure', true);
      for (const run of [first, later])
        expect(await reaches(client, run, 'done')).toMatchObject({ attempts: 1 });
      await reaches(client, stopped, 'stopped');
    });
    expect(effects.sort()).toEqual(['pay t/a', 'pay t/c', 'quote t/a', 'quote t/b', 'quote t/c']);
  });
});

/** Goal: a run follows its namespace to the pool of another region. Method: change the pin while a question is open. */
test.each([
  // The old pool can't report to the new region, so its lease must expire.
  ['its own region', 1, 9],
  ['both regions', 2, 3_600],
])(
  'a pool with endpoints in %s leaves an approval to the pool of the new region',
  async (_, endpoints, ttlSeconds) => {
    await Cluster.with({ nodes: 2, regions: ['us', 'eu'] }, async ({ nodes }) => {
      const client = new Client(
        nodes.map(({ url }) => url),
        { token: null },
      );
      const pin = (ns: string, region: string) =>
        client.setSettings(ns, { regions: [region], replicas: 1 }, { wait: true });
      await pin('t/moves', 'us');
      await pin('t/stays', 'us');
      const effects: string[] = [];
      const serving = (at: number, region: string, test: () => Promise<void>) => {
        const pool = new Client(
          nodes.slice(at, at + endpoints).map(({ url }) => url),
          { token: null },
        ).runs('t/*');
        return whileServing(
          pool,
          approving(region, effects),
          { suspendAfterSeconds: 86_400, ttlSeconds },
          test,
        );
      };
      const waiting = async (ns: string) => reaches(client, await client.runs(ns).send('t', null), 'waiting');
      const approved = async (run: Run) => {
        await client.runs(run.namespace as string).answer(run.id, 'sure', true);
        return reaches(client, run, 'done');
      };
      await serving(0, 'us', () =>
        serving(1, 'eu', async () => {
          const [moves, stays] = [await waiting('t/moves'), await waiting('t/stays')];
          await pin('t/moves', 'eu');
          expect(await approved(moves)).toMatchObject({ output: 'eu', attempts: 1 });
          expect(await approved(stays)).toMatchObject({ output: 'us', attempts: 1 });
        }),
      );
      expect(effects).toEqual(['quote t/moves', 'quote t/stays', 'pay t/moves', 'pay t/stays']);
    });
  },
);
