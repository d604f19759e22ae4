/** Goal: a rewind of several commits is complete or not begun for every reader, after a crash and on a nearly full disk. */
import type { Operation } from '#contracts';
import { LIMITS_OF_A_RUN } from './node-settings';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

const NS = 'agent://load';
const OBJECTS = 2_000;
const WRITE_OBJECTS = 100;
const LIMIT = { timeoutMs: 10_000 };

let cluster: QuietCluster;
let follower: SimHost;
let goodSeq: number;

async function writeAll(type: string): Promise<number> {
  for (let first = 0; first < OBJECTS; first += WRITE_OBJECTS) {
    const operations = Array.from({ length: WRITE_OBJECTS }, (_, at): Operation => ({
      op: 'put',
      id: `o${first + at}`,
      type,
      bodyJson: '0',
      tags: {},
      parents: [],
    }));
    await cluster.response(follower.node!.engine.write({ kind: 'write', ns: NS, operations }, LIMIT));
  }
  return cluster.status(cluster.leader!)!.commitSeq;
}

beforeEach(async () => {
  cluster = new QuietCluster(1, { historyRetentionCommits: 10_000 });
  await cluster.until('leader', () => cluster.leader !== undefined);
  follower = cluster.up.find((host) => host !== cluster.leader)!;
  goodSeq = await writeAll('good');
  await writeAll('bad');
}, 60_000);

const rewindOn = ({ node }: SimHost) =>
  node!.engine.rewinds.rewind(
    { ns: NS, at: { seq: goodSeq }, idempotency: { key: 'k', fingerprint: 'f' } },
    LIMIT,
  );

async function countGood(): Promise<unknown> {
  const query = { kind: 'query', ns: NS, type: 'good', order: 'id', limit: 1 } as const;
  const read = follower.node!.engine.read(
    { kind: 'count', ns: NS, query },
    { consistency: { kind: 'stale' }, ...LIMIT },
  );
  const { outcome } = await cluster.response(read);
  return outcome.kind === 'count' ? outcome.count : outcome;
}

test('the next leader completes a rewind, and a retry keeps the later writes', async () => {
  const leader = cluster.leader!;
  const undoSeq = cluster.status(leader)!.commitSeq + 1;
  rewindOn(leader).catch(() => undefined);
  await cluster.until('first commit', () => cluster.status(follower)!.commitSeq > undoSeq);
  leader.crash(false);
  expect(await countGood()).toBe(OBJECTS);
  await cluster.response(cluster.write(follower, 'o0'));
  expect(await cluster.response(rewindOn(follower))).toMatchObject({
    isReplayed: true,
    report: { changed: OBJECTS },
  });
  expect(await countGood()).toBe(OBJECTS - 1);
}, 60_000);

test('a rewind changes nothing until every disk has room for it', async () => {
  const { disk } = follower;
  disk.capacityBytes = disk.usedBytes + LIMITS_OF_A_RUN.log.lowWaterBytes + 100_000;
  await expect(cluster.response(rewindOn(follower))).rejects.toMatchObject({ code: 'storage_full' });
  expect(await countGood()).toBe(0);
  disk.capacityBytes += 1e9;
  await cluster.response(rewindOn(follower));
  expect(await countGood()).toBe(OBJECTS);
}, 60_000);
