/** Goal: a node deletes a state to make room only when that loses nothing, and then continues automatically. */
import { groupId } from '#contracts';
import { DEFAULT_GROUP, NO_SETTINGS } from '#replication';
import { LIMITS_OF_A_RUN } from './node-settings';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

const NS = 'agent://load';
const OBJECTS = 150;
const OBJECT_BYTES = 4_000;
const { lowWaterBytes } = LIMITS_OF_A_RUN.log;

async function filledCluster(objects = OBJECTS): Promise<QuietCluster> {
  const cluster = new QuietCluster(1, { logBytes: lowWaterBytes });
  await cluster.until('leader', () => cluster.leader !== undefined);
  for (let at = 0; at < objects; at++)
    await cluster.response(cluster.write(cluster.leader!, `o${at}`, OBJECT_BYTES));
  return cluster;
}

function leaveFree({ disk }: SimHost, freeBytes: number): void {
  disk.capacityBytes = disk.usedBytes + freeBytes;
}

const waitsOf = (host: SimHost) => host.node?.diskStatus().waits.map(({ work }) => work) ?? [];

/** Returns a follower that is down, and whose entries have left the log. */
async function outdatedFollower(cluster: QuietCluster): Promise<SimHost> {
  const leader = cluster.leader!;
  const follower = cluster.up.find((host) => host !== leader)!;
  const { applied } = cluster.status(leader)!;
  follower.crash(false);
  cluster.writeOn('small', 500);
  await cluster.until('trim', () => cluster.status(leader)!.floor! > applied + 1);
  return follower;
}

test('an outdated replica deletes its state if its new copy only fits without it', async () => {
  const cluster = await filledCluster();
  const follower = await outdatedFollower(cluster);
  const { applied } = cluster.status(cluster.leader!)!;
  leaveFree(follower, (OBJECTS * OBJECT_BYTES) / 2);
  follower.boot();
  await cluster.until('deletion', () => follower.node?.damage()[0]?.isDeleted === true);
  await cluster.until('catch-up', () => (cluster.status(follower)?.applied ?? 0) >= applied);
}, 60_000);

test('a deleted state does not count as corrupt after a crash', async () => {
  const cluster = await filledCluster();
  const follower = await outdatedFollower(cluster);
  const { applied } = cluster.status(cluster.leader!)!;
  const damage = () => follower.node?.damage()[0];
  leaveFree(follower, (OBJECTS * OBJECT_BYTES) / 2);
  follower.boot();
  await cluster.until('deletion', () => damage()?.what.includes('copying it from') === true);
  expect(damage()!.what).not.toContain('Check the disk');
  follower.crash(false);
  follower.boot();
  await cluster.until('start', () => damage() !== undefined);
  expect(damage()).toMatchObject({ isDeleted: true });
  await cluster.until('catch-up', () => (cluster.status(follower)?.applied ?? 0) >= applied);
}, 60_000);

test('the new copy continues from the log, although the group has changed since it was made', async () => {
  const cluster = await filledCluster();
  const follower = await outdatedFollower(cluster);
  const isDeleted = (): boolean => follower.node?.damage()[0]?.isDeleted === true;
  leaveFree(follower, (OBJECTS * OBJECT_BYTES) / 2);
  follower.boot();
  await cluster.until('deletion', isDeleted);
  await cluster.until('repair', () => !isDeleted());
  await cluster.response(cluster.write(cluster.leader!, 'after the copy'));
  const { applied } = cluster.status(cluster.leader!)!;
  await cluster.until('catch-up', () => isDeleted() || (cluster.status(follower)?.applied ?? 0) >= applied);
  expect(isDeleted()).toBe(false);
}, 60_000);

test('it keeps its state, and names the disk, while another voter is down', async () => {
  const cluster = await filledCluster();
  const follower = await outdatedFollower(cluster);
  const leader = cluster.leader!;
  const { applied } = cluster.status(leader)!;
  cluster.up.find((host) => host !== leader)!.crash(false);
  leaveFree(follower, (OBJECTS * OBJECT_BYTES) / 2);
  follower.boot();
  await cluster.until('wait', () => waitsOf(follower).includes('catch_up'));
  const untilMs = cluster.run.scheduler.nowMs + 2_000;
  await cluster.until(
    'some ticks',
    () => follower.node!.damage().length > 0 || cluster.run.scheduler.nowMs > untilMs,
  );
  expect(follower.node!.damage()).toEqual([]);
  const check = follower.node!.engine.readiness().find(({ name }) => name === `group_${DEFAULT_GROUP}`);
  expect(check?.detail).toContain(`more free disk space on ${follower.name}`);
  // The group needs this replica, so its copy may use the margin.
  leaveFree(follower, follower.stores.usedBytes + lowWaterBytes / 2);
  await cluster.until('catch-up', () => (cluster.status(follower)?.applied ?? 0) >= applied);
}, 60_000);

test('disks that fill during a move lose its partial copy, and the move completes in a new group', async () => {
  const cluster = await filledCluster(3 * OBJECTS);
  // A full disk may end a process, which then starts again.
  const node = () => cluster.up.find((host) => host.node !== undefined)?.node;
  const document = () => node()?.directory.namespaces.get(NS);
  const usedBefore = cluster.up.map(({ stores }) => stores.usedBytes);
  const settings = { ...NO_SETTINGS, regions: ['local'] };
  node()!
    .engine.namespaces.set(NS, settings)
    .catch(() => undefined);
  await cluster.until('a partial copy', () =>
    cluster.up.every(({ stores }, at) => stores.usedBytes > usedBefore[at]! + 2 * OBJECTS * OBJECT_BYTES),
  );
  const first = groupId(document()!.movingTo!);
  for (const host of cluster.up) leaveFree(host, 0);
  await cluster.until(
    'a new target',
    () => document()?.movingTo !== first && document()?.erasing.length === 0,
  );
  await cluster.until('wait', () => cluster.up.some((host) => waitsOf(host).includes('move')));
  await cluster.until('a leader', () => cluster.leader !== undefined);
  await cluster.response(cluster.write(cluster.leader!, 'other', 1, 'agent://other'));
  for (const host of cluster.up) leaveFree(host, 20 * OBJECTS * OBJECT_BYTES);
  await cluster.until('arrival', () => (document()?.group ?? DEFAULT_GROUP) !== DEFAULT_GROUP);
  const options = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;
  const read = node()!.engine.read({ kind: 'get', ns: NS, id: `o${OBJECTS - 1}` }, options);
  expect((await cluster.response(read)).outcome.kind).toBe('object');
}, 60_000);
