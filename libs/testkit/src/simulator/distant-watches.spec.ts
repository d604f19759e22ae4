import type { NamespaceSettings } from '#replication';
import type { WatchFilter } from '#watch';
import { DistantCluster } from './distant-cluster';
import { DISTANCE } from './node-settings';
import type { SimHost } from './sim-host';

// Goal: an event crosses to a region once, however many nodes watch there. Method: search all bytes between regions for
// the ids of the written objects. `eu` and `us` have two nodes each, `ap` has one.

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

/** The seed decides whether a cluster has a bus. */
const SEEDS = { links: 1, bus: 5 };
const EVENTS = 60;
const IDS = /event-\d+/g;
const idsIn = (bytes: Uint8Array): readonly string[] => [
  ...new Set(Buffer.from(bytes).toString('latin1').match(IDS)),
];
const BY_BODY: WatchFilter = { where: [{ text: '$', path: [], operator: 'eq', value: 'x' }] };

/** Watches a namespace that `ap` leads on all nodes that may serve it. */
async function watchedFromAfar(seed: number, settings: Partial<NamespaceSettings>, filter: WatchFilter = {}) {
  const cluster = await DistantCluster.start(seed);
  await cluster.configure(NS, { ...settings, homeRegion: 'ap' });
  await cluster.untilLed(NS, 'ap');
  await cluster.wait(3_000);
  const { network, bus, hosts } = cluster.run;
  const crossings: Record<string, number> = {};
  const count = (from: number, to: readonly number[], bytes: Uint8Array): void => {
    // Gateways of NATS carry a message to a region once, for all its subscribers.
    for (const region of new Set(to.map((member) => hosts.get(member)!.region))) {
      const events = region === hosts.get(from)!.region ? 0 : idsIn(bytes).length;
      if (events > 0) crossings[region] = (crossings[region] ?? 0) + events;
    }
  };
  network.tap = (from, to, bytes) => count(from, [to], bytes);
  if (bus)
    bus.tap = (from, to, bytes) =>
      count(
        from.owner,
        to.map(({ owner }) => owner),
        bytes,
      );
  const streams = new Map<SimHost, string[]>();
  for (const host of cluster.up.filter(({ region }) => settings.regions?.includes(region) ?? true)) {
    const ids: string[] = [];
    streams.set(host, ids);
    const sink = { write: (chunk: Uint8Array) => ids.push(...idsIn(chunk)) >= 0, end: () => undefined };
    await cluster.response(
      host.node!.engine.watch({ ns: NS, filter, from: undefined, initial: false }, sink),
    );
  }
  await cluster.wait(500);
  const written: string[] = [];
  const writeAndReceive = async (): Promise<void> => {
    for (let left = EVENTS; left > 0; left--) {
      written.push(`event-${written.length}`);
      await cluster.response(cluster.write(cluster.hostIn('ap'), written.at(-1)!, 1, NS));
      await cluster.wait(left % 3 === 0 ? 100 : 0);
    }
    await cluster.until('last event', () =>
      [...streams].every(([{ isUp }, ids]) => !isUp || ids.length >= written.length),
    );
    for (const [{ isUp }, ids] of streams) if (isUp) expect(ids).toEqual(written);
  };
  return { cluster, crossings, writeAndReceive };
}

describe.each(['links', 'bus'] as const)('over the %s, an event crosses once', (path) => {
  const both = { eu: EVENTS, us: EVENTS };
  test.each([
    { to: 'regions with a replica', settings: {}, expected: both },
    { to: 'regions without a replica', settings: { replicas: 1 }, expected: both },
    { to: 'watchers that compare bodies', settings: { replicas: 1 }, filter: BY_BODY, expected: both },
    {
      to: 'the regions of a pin, and to no other',
      settings: { replicas: 1, regions: ['ap', 'us'] },
      expected: { us: EVENTS },
    },
  ])(
    'to $to',
    async ({ settings, filter, expected }) => {
      const { crossings, writeAndReceive } = await watchedFromAfar(SEEDS[path], settings, filter);
      await writeAndReceive();
      expect(crossings).toEqual(expected);
    },
    120_000,
  );
});

test('watches continue when the relay of their region is lost', async () => {
  const { cluster, writeAndReceive } = await watchedFromAfar(SEEDS.links, { replicas: 1 });
  await writeAndReceive();
  const inUs = cluster.up.filter(({ region }) => region === 'us');
  inUs[cluster.groupOf(NS) % inUs.length]!.crash(false);
  await writeAndReceive();
}, 120_000);
