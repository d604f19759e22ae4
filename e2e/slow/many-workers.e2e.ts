import { SeededStream } from '#testkit';
import { Client } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { adminToken, isAlive, poolWorker, SIGNING_KEY, WorkersLauncher } from '../launcher/workers-launcher';

const SEED = Number(process.env['SEED'] ?? 1);
const TENANTS = Array.from({ length: 200 }, (_, at) => `t/${at}`);
const KILLS = 8;
const DEADLINE_MS = 900_000;

/** Its cache has no tenant in the key, so a process that served two tenants would return the marker of the first. */
const WORKER = poolWorker(
  `async ({ namespace, once, sleep }) => {
    console.log(process.pid);
    cache.marker ??= (await client.get(namespace, 'marker')).body;
    await once('work', () => new Promise((resolve) => setTimeout(resolve, 100)));
    await sleep('nap', 0.05);
    return cache.marker;
  }`,
  '{ ttlSeconds: 5, concurrency: 2 }',
);

/** Goal: no run is lost or starved, and no marker reaches another tenant. Method: kills, a removal and a move. */
test(
  `eight processes serve 200 tenants (seed ${SEED})`,
  async () => {
    const environment = { CAP_KEY_ACTIVE: SIGNING_KEY };
    await Cluster.with(
      { nodes: 2, regions: ['us', 'eu'], environment, hasDirectLinks: true },
      async (cluster) => {
        const random = new SeededStream(SEED);
        const token = await adminToken();
        const client = new Client(
          cluster.nodes.map(({ url }) => url),
          { token },
        );
        await client.setSettings('t/*', { regions: ['us', 'eu'], replicas: 1 }, { wait: true });
        const pin = (ns: string, region: string) =>
          client.setSettings(ns, { regions: [region], replicas: 1 }, { wait: true });
        const [removed, moved] = ['t/removed', 't/moved'];
        await pin(moved, 'us');
        for (const ns of [removed, moved, ...TENANTS]) {
          await client.put(ns, { id: 'marker', body: ns });
          const runs = ns === removed || ns === moved ? 100 : 2;
          for (let at = 0; at < runs; at++) await client.runs(ns).send(`thread ${at % 2}`, null);
        }
        const launchers = cluster.nodes.map(({ url }) => {
          const launcher = new WorkersLauncher(['--max', '4', '--linger-seconds', '0', '--', ...WORKER], {
            AGENTSTATE_ENDPOINT: url,
            AGENTSTATE_TOKEN: token,
          });
          cluster.atEnd(() => void launcher.kill());
          return launcher;
        });
        const starts = (): string[][] =>
          launchers.flatMap(({ printed }) =>
            printed.filter((line) => /^t\/\w+ \| \d+$/.test(line)).map((line) => line.split(' | ')),
          );
        const hasStarted = (ns: string) =>
          until(`a run of ${ns}`, () => starts().some(([name]) => name === ns), DEADLINE_MS);

        const killSome = async (): Promise<void> => {
          for (let kill = 1; kill <= KILLS; kill++) {
            const count = starts().length + 10 + random.below(20);
            await until('further runs', () => starts().length >= count, DEADLINE_MS);
            const alive = starts()
              .map(([, id]) => Number(id))
              .slice(-8)
              .filter(isAlive);
            if (alive.length > 0) process.kill(random.pick(alive), 'SIGKILL');
          }
        };
        await Promise.all([
          killSome(),
          hasStarted(removed).then(() => client.removeNamespace(removed, { wait: true })),
          hasStarted(moved).then(() => pin(moved, 'eu')),
        ]);

        for (const ns of [...TENANTS, moved]) {
          const runs = await client.runs(ns).list();
          expect(runs).toHaveLength(ns === moved ? 100 : 2);
          for (const { id } of runs) {
            const run = await client.runs(ns).wait(id, { timeoutSeconds: DEADLINE_MS / 1_000 });
            expect([ns, run.status, run.output]).toEqual([ns, 'done', ns]);
          }
        }
        expect(await client.namespace(removed).query({}).all()).toEqual([]);
        for (const launcher of launchers) expect(await launcher.stop()).toEqual({ code: 0, signal: null });
      },
    );
  },
  2 * DEADLINE_MS,
);
