import { CHECK_MS, DistantCluster } from './distant-cluster';

// Goal: each namespace is led from the region of its callers or from its `home_region`, and nothing else changes.

const REGIONS = ['eu', 'us', 'ap'];
const LIMIT_MS = 120_000;

const elsewhere = (cluster: DistantCluster): string[] =>
  REGIONS.filter((one) => one !== cluster.leader?.region);

test(
  'the leader follows a caller within six checks, and stays under mixed traffic',
  async () => {
    const cluster = await DistantCluster.start(1);
    const [first = '', second = ''] = elsewhere(cluster);
    for (const region of [first, second]) {
      const stop = cluster.callFrom(region, 'far');
      expect(await cluster.untilLed('far', region)).toBeLessThan(6 * CHECK_MS);
      stop();
    }
    const { term } = cluster.status(cluster.leader!)!;
    cluster.callFrom(first, 'far', 40);
    cluster.callFrom(second, 'far', 60);
    await cluster.wait(8 * CHECK_MS);
    expect(cluster.status(cluster.leader!)?.term).toBe(term);
    const reason = expect.stringMatching(`requests arrived in ${second}`) as string;
    expect(cluster.report?.homes).toEqual([{ ns: 'far', region: second, group: 1, reason }]);
    expect(cluster.failures).toEqual([]);
  },
  LIMIT_MS,
);

test(
  'three namespaces of one group are each led from their own region',
  async () => {
    const cluster = await DistantCluster.start(2);
    for (const region of REGIONS) cluster.callFrom(region, `of-${region}`);
    const leaders = () => REGIONS.map((region) => cluster.leaderOf(`of-${region}`)?.region);
    await cluster.until('three homes', () => leaders().join() === REGIONS.join());
    await cluster.wait(2 * CHECK_MS);
    const steps = cluster.report?.steps;
    await cluster.wait(4 * CHECK_MS);
    expect([leaders(), cluster.report?.steps, cluster.failures]).toEqual([REGIONS, steps, []]);
    expect(cluster.up[0]!.node!.directory.groups.size).toBe(3);
  },
  LIMIT_MS,
);

test(
  'callers change nothing between regions without distance',
  async () => {
    const cluster = await DistantCluster.start(3, { distant: false });
    const { leader } = cluster;
    cluster.callFrom(elsewhere(cluster)[0]!, 'near');
    await cluster.wait(8 * CHECK_MS);
    expect([cluster.leader?.member, cluster.report?.homes]).toEqual([leader?.member, []]);
  },
  LIMIT_MS,
);

test(
  'home_region wins over the callers, and leadership returns after the region was cut off',
  async () => {
    const cluster = await DistantCluster.start(4);
    await cluster.configure('fixed', { homeRegion: 'ap' });
    cluster.callFrom('eu', 'fixed');
    await cluster.wait(6 * CHECK_MS);
    const home = cluster.hostIn('ap');
    expect(cluster.leaderOf('fixed')?.member).toBe(home.member);
    cluster.cutOff(home);
    await cluster.until('another leader', () => ![undefined, home].includes(cluster.leaderOf('fixed')));
    await cluster.until(
      'explanation',
      () => cluster.report?.homes?.[0]?.pending === 'no node in ap can lead now',
    );
    cluster.run.network.heal();
    await cluster.untilLed('fixed', 'ap');
  },
  LIMIT_MS,
);

test(
  'a group without a voter in the home region gets one, unless a pin excludes the region',
  async () => {
    const cluster = await DistantCluster.start(5);
    await cluster.configure('single', { replicas: 1, homeRegion: 'ap' });
    await cluster.untilLed('single', 'ap');
    const stop = cluster.callFrom('ap', 'pinned');
    await cluster.until('home', () => cluster.report?.homes?.length === 2);
    stop();
    await cluster.configure('pinned', { regions: ['eu', 'us'] });
    await cluster.wait(3 * CHECK_MS);
    expect(cluster.report?.homes?.map(({ ns }) => ns)).toEqual(['single']);
    await expect(cluster.configure('single', { homeRegion: 'mars' })).rejects.toThrow('home_region');
  },
  LIMIT_MS,
);

test(
  'the home_region of a pattern applies to a namespace without callers',
  async () => {
    const cluster = await DistantCluster.start(1);
    const [region = ''] = elsewhere(cluster);
    await cluster.configure('t/*', { homeRegion: region });
    expect(await cluster.untilLed('t/a', region)).toBeLessThan(6 * CHECK_MS);
  },
  LIMIT_MS,
);

test.each([true, false])(
  'nodes name a leader in another region only if it is near (distant: %s)',
  async (distant) => {
    const cluster = await DistantCluster.start(1, { distant });
    // A node without a replica finds the leader with its first request.
    for (const host of cluster.up) await cluster.response(cluster.write(host, 'a', 1, 'any'));
    const others = cluster.up.filter(({ region }) => region !== cluster.leaderOf('any')?.region);
    const areNamed = others.map(({ node }) => node!.engine.leaderHint?.('any') !== undefined);
    expect(new Set(areNamed)).toEqual(new Set([!distant]));
  },
  LIMIT_MS,
);
