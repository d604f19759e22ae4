import { NO_MEMBER, type MemberId } from '#contracts';
import { DEFAULT_GROUP } from '#replication';
import { readApplied } from '#state-machine';
import type { SimHost } from './sim-host';
import { Simulation } from './simulation';

const SEED = Number(process.env['WRONG_CLOCK_SEED'] ?? 1);
const NS = 'agent://clocks';
const YEAR_MS = 365 * 86_400_000;
const ENOUGH_MS = 20_000;

/** A cluster of three real nodes without clients or faults. */
class Cluster {
  private readonly simulation = new Simulation({ seed: SEED, steps: 0, regional: false, pauses: false });
  readonly hosts = [...this.simulation.hosts.values()];

  constructor(wrong?: number) {
    if (wrong !== undefined) this.hosts[wrong]!.clockError.wallOffsetMs += YEAR_MS;
    Object.assign(this.simulation['clients'], { elected: () => undefined, resumed: () => undefined });
    for (const host of this.hosts) host.boot();
  }

  leader(): MemberId | undefined {
    const leads = (host: SimHost): boolean =>
      host.statuses().some(({ group, role }) => group === DEFAULT_GROUP && role === 'leader');
    return this.hosts.find(leads)?.member;
  }

  async until(isReached: () => boolean): Promise<void> {
    const endMs = this.simulation.scheduler.nowMs + ENOUGH_MS;
    while (!isReached()) {
      if (this.simulation.scheduler.nowMs > endMs) throw new Error(`seed ${SEED}: condition not met in time`);
      await this.simulation['step']();
    }
  }

  async result<T>(work: Promise<T>): Promise<T> {
    let isOver = false;
    void work.finally(() => (isOver = true)).catch(() => undefined);
    await this.until(() => isOver);
    return work;
  }

  put(id: string, host: SimHost): Promise<unknown> {
    const about = { type: 't', bodyJson: '1', tags: {}, parents: [], ttlSeconds: 3_600 } as const;
    const command = { kind: 'write', ns: NS, operations: [{ op: 'put', id, ...about }] } as const;
    return this.result(host.node!.engine.write(command, { timeoutMs: 10_000 }));
  }

  cut(one: SimHost, other: SimHost): void {
    this.simulation.network.cut(one.member, other.member);
    this.simulation.network.cut(other.member, one.member);
  }

  /** Returns the time of the default group's log on a host. */
  logTimeMs(host: SimHost): number {
    return readApplied(host.openStores.get(DEFAULT_GROUP)!).lastTsMs;
  }
}

/**
 * Goal: a leader whose clock is set a year ahead expires no object early, and another node leads until the clock is
 * correct. Method: real nodes on simulated clocks, with writes at every node before and after the change of leader.
 */
test('a leader whose clock is a year ahead transfers leadership and does not advance the time of the log', async () => {
  const cluster = new Cluster();
  const { hosts } = cluster;
  await cluster.until(() => cluster.leader() !== undefined);
  for (const host of hosts) await cluster.put(`before-${host.member}`, host);
  const wrong = hosts.find(({ member }) => member === cluster.leader())!;
  wrong.clockError.wallOffsetMs += YEAR_MS;
  await cluster.put('meanwhile', wrong);
  await cluster.until(() => ![undefined, wrong.member].includes(cluster.leader()));
  for (const host of hosts) await cluster.put(`after-${host.member}`, host);
  for (const host of hosts) {
    const read = { kind: 'list', ns: NS, limit: 100 } as const;
    const options = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;
    const { outcome } = await cluster.result(host.node!.engine.read(read, options));
    expect(outcome.kind === 'page' && outcome.objects).toHaveLength(2 * hosts.length + 1);
  }
  expect(cluster.logTimeMs(hosts[0]!)).toBeLessThan(wrong.clockError.wallOffsetMs - YEAR_MS / 2);
  wrong.clockError.wallOffsetMs -= YEAR_MS;
  const others = hosts.filter((host) => host !== wrong);
  await cluster.until(() => {
    const leading = others.find(({ member }) => member === cluster.leader());
    const replica = leading?.node?.['context'].driver.get(DEFAULT_GROUP);
    if (replica?.status().transferee === NO_MEMBER) replica.transferLeadership(wrong.member);
    return cluster.leader() === wrong.member;
  });
}, 60_000);

/** Goal and method as above, for a node that starts with a wrong clock, at the first election of the cluster. */
test.each([0, 1, 2])('node %i starts a year ahead and is not elected', async (wrong) => {
  const cluster = new Cluster(wrong);
  await cluster.until(() => cluster.leader() !== undefined);
  expect(cluster.leader()).not.toBe(cluster.hosts[wrong]!.member);
});

/**
 * Goal: a wrong clock doesn't leave a group without a leader if only that node has the whole log. Method: the
 * leader's disk hangs after it committed a write with only the wrong node, so no node votes for the third one.
 */
test('a node with a wrong clock leads until another one has its entries', async () => {
  const cluster = new Cluster();
  const { hosts } = cluster;
  await cluster.until(() => cluster.leader() !== undefined);
  for (const host of hosts) await cluster.put(`before-${host.member}`, host);
  const leader = hosts.find(({ member }) => member === cluster.leader())!;
  const [wrong, behind] = hosts.filter((host) => host !== leader) as [SimHost, SimHost];
  wrong.clockError.wallOffsetMs += YEAR_MS;
  cluster.cut(leader, behind);
  await cluster.put('missed', leader);
  leader.isDiskHung = true;
  await expect(cluster.put('lost', leader)).rejects.toThrow();
  await cluster.until(() => cluster.leader() === behind.member);
  await cluster.put('after', behind);
  expect(cluster.logTimeMs(behind)).toBeLessThan(wrong.clockError.wallOffsetMs - YEAR_MS / 2);
}, 60_000);
