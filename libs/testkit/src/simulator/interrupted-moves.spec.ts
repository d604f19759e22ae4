/**
 * Goal: whichever replica fails during a move, writes only wait for its last rows. Method: a node crashes during the copy
 * or at the freeze, and a bottleneck counts the bytes that reach the new region while the namespace takes no writes.
 */
import { DEFAULT_GROUP, NO_SETTINGS } from '#replication';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';
import { Bottleneck } from './sim-network';

const NS = 'agent://load';
const OBJECTS = 20;
const BYTES = 1_000_000;
const TUNING = { snapshotChunkBytes: 65_536, nodeLostMs: 600_000 };

/** Starts to move a namespace from three replicas to the only node of a region. */
async function beginMove(bytesPerSecond = 2 * BYTES) {
  const cluster = new QuietCluster(1, TUNING, undefined, { regional: true, traits: [] });
  await cluster.until(
    'documents',
    () =>
      cluster.up.length === 5 && cluster.up.every(({ node }) => node!.directory.groups.has(DEFAULT_GROUP)),
  );
  const receiver = cluster.up.find(({ region }) => region === 'ap')!;
  const { engine, directory } = receiver.node!;
  const { group } = await cluster.response(
    engine.namespaces.set(NS, { ...NO_SETTINGS, regions: ['eu', 'us'] }),
  );
  const holders = cluster.up.filter(({ member }) => directory.groups.get(group)!.voters.includes(member));
  for (let at = 0; at < OBJECTS; at++)
    await cluster.response(cluster.write(holders[0]!, `o${at}`, BYTES / OBJECTS));
  const links = new Map(holders.map((host) => [host, new Bottleneck(bytesPerSecond)]));
  for (const [{ member }, link] of links) cluster.run.network.shape(member, receiver.member, 5, link);
  void engine.namespaces.set(NS, { ...NO_SETTINGS, regions: ['ap'], replicas: 1 }).catch(() => undefined);
  const stateAt = ({ node }: SimHost) => node?.['context'].driver.get(group)?.ownership.stateOf(NS);
  return {
    cluster,
    receiver,
    holder: holders[0]!,
    sender: () => holders.find((host) => links.get(host)!.carriedBytes > BYTES / 2),
    carriedBytes: () => [...links.values()].reduce((sum, link) => sum + link.carriedBytes, 0),
    isFrozen: () => holders.some((host) => host.isUp && stateAt(host) !== 'owned'),
    isReleased: () => holders.some((host) => stateAt(host) === 'released'),
    hasArrived: () =>
      cluster.up.every(({ node }) => node!.directory.namespaces.get(NS)?.movingTo === undefined),
  };
}

async function expectLiveCopy(move: Awaited<ReturnType<typeof beginMove>>): Promise<void> {
  const { cluster, receiver } = move;
  let frozenBytes = 0;
  let seenBytes = move.carriedBytes();
  await cluster.until('arrival', () => {
    if (move.isFrozen()) frozenBytes += move.carriedBytes() - seenBytes;
    seenBytes = move.carriedBytes();
    return move.hasArrived();
  });
  expect(frozenBytes).toBeLessThan(BYTES / 4);
  const { outcome } = await cluster.response(
    receiver.node!.engine.read(
      { kind: 'list', ns: NS, limit: 100 },
      { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 },
    ),
  );
  expect(outcome.kind === 'page' && outcome.objects.length).toBe(OBJECTS);
}

it.each(['during the copy', 'at the freeze'])(
  'copies from another replica if the sender fails %s',
  async (moment) => {
    const move = await beginMove();
    await move.cluster.until('copy', () => move.sender() !== undefined);
    if (moment === 'at the freeze') await move.cluster.until('freeze', move.isFrozen);
    move.sender()!.crash(false);
    await expectLiveCopy(move);
  },
  60_000,
);

it('ends the freeze while the receiver is down', async () => {
  const move = await beginMove();
  await move.cluster.until('freeze', move.isFrozen);
  move.receiver.crash(false);
  await move.cluster.until('end of the freeze', () => !move.isFrozen());
  move.receiver.boot();
  await expectLiveCopy(move);
}, 60_000);

it('keeps the copy if the receiver restarts during the hand-over', async () => {
  const move = await beginMove();
  await move.cluster.until('hand-over', move.isReleased);
  move.receiver.crash(false);
  move.receiver.boot();
  await expectLiveCopy(move);
}, 60_000);

it('serves in the old regions during the copy, and names them in the new one', async () => {
  const { cluster, receiver, holder, carriedBytes } = await beginMove(BYTES / 3);
  await cluster.until('copy', () => carriedBytes() > BYTES / 10);
  expect(await cluster.response(cluster.write(holder, 'o0'))).toMatchObject({ kind: 'done' });
  await expect(cluster.response(cluster.write(receiver, 'o0'))).rejects.toMatchObject({
    code: 'not_ready',
    extras: { serving_regions: ['eu', 'us'] },
  });
}, 60_000);
