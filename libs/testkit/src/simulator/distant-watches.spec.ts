import { DistantCluster } from './distant-cluster';
import { DISTANCE } from './node-settings';
import type { SimHost } from './sim-host';

// Goal: a node without a replica gets changes and reads from its own region, if a replica is there.

const NS = 'watched';

test('a node without a replica adds no crossing between regions to watches and reads', async () => {
  const cluster = await DistantCluster.start(1);
  await cluster.configure(NS, { homeRegion: 'us' });
  await cluster.untilLed(NS, 'us');
  const { scheduler } = cluster.run;
  const { engine } = cluster.up.find((host: SimHost) => host.region === 'us' && !cluster.status(host))!.node!;
  const crossings = async (act: () => Promise<unknown>): Promise<number> => {
    const startMs = scheduler.nowMs;
    await act();
    return Math.floor((scheduler.nowMs - startMs) / DISTANCE.oneWayMs);
  };
  let received = 0;
  const sink = { write: () => ++received > 0, end: () => undefined };
  await cluster.response(engine.watch({ ns: NS, filter: {}, from: undefined, initial: false }, sink));
  const options = { consistency: { kind: 'linearizable' }, timeoutMs: 1_000 } as const;
  const read = () => cluster.response(engine.read({ kind: 'get', ns: NS, id: 'a' }, options));
  await read();
  await cluster.wait(100);

  await cluster.response(cluster.write(cluster.leader!, 'a', 1, NS));
  const before = received;
  expect(await crossings(() => cluster.until('event', () => received > before))).toBe(0);
  // The leader's own round trip to a quorum.
  expect(await crossings(read)).toBe(2);
}, 120_000);
