import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';

const NS = 'agent://start';

/**
 * Goal: a node that waits for other initial members is alive, reports that it is not ready and which node it waits for,
 * and can be stopped. Nothing is served before the cluster exists. Method: three initial members, one of which starts
 * late.
 */
test('a node that waits for an initial member is alive, not ready, and stops on request', async () => {
  await Cluster.with({ nodes: 3, isStartedByTest: true }, async (cluster) => {
    const [one, two, late] = ['node-1', 'node-2', 'node-3'].map((name) => cluster.node(name));
    if (!one || !two || !late) throw new Error('three nodes expected');
    const processes = [one.spawn(), two.spawn()];
    for (const [at, node] of [one, two].entries()) {
      const other = at === 0 ? two : one;
      for (const port of [node.ports.http, node.ports.admin]) {
        const url = `http://127.0.0.1:${port}`;
        const alive = await until(`${node.name} to respond`, () =>
          fetch(`${url}/health`).catch(() => undefined),
        );
        expect([alive.status, await alive.text()]).toEqual([200, 'ok']);
        const waiting = await until(`${node.name} to have connected to ${other.name}`, async () => {
          const ready = await fetch(`${url}/ready`);
          expect(ready.status).toBe(503);
          const report = (await ready.json()) as Record<string, unknown>;
          return report['starting'] === `waiting for initial members: ${late.name}` && report;
        });
        expect(waiting).toMatchObject({ status: 'not_ready', failed: ['starting'] });
      }
      const refused = await new Client(node.url, NS).put('x', { body: 1 });
      expect(refused).toMatchObject({ status: 503, body: { code: 'not_ready' } });
      expect(refused.headers.get('retry-after')).toBe('1');
    }
    expect(processes.map(({ output }) => output.includes('agentstate is serving'))).toEqual([false, false]);

    const stoppedAtMs = performance.now();
    expect(await two.terminate()).toEqual({ code: 0, signal: null });
    console.log(
      `a node that waits for another stopped in ${(performance.now() - stoppedAtMs).toFixed(0)} ms`,
    );

    await Promise.all([two.start(), late.start()]);
    await cluster.ready();
    expect((await new Client(one.url, NS).put('x', { body: 1 })).status).toBe(200);
  });
});
