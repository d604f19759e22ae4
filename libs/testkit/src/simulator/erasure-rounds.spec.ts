import type { ErasureStatus } from '#contracts';
import { receiptDueMs } from '#state-machine';
import { LIMITS_OF_A_RUN } from './node-settings';
import { QuietCluster } from './quiet-cluster';

const NS = 'agent://people';
const TIMEOUT = { timeoutMs: 5_000 };
const DAY_MS = 86_400_000;
/** More than the limit of a namespace, and than a byte can count. */
const QUEUED = 270;

const { erasureRoundsPerDay } = LIMITS_OF_A_RUN.node;
beforeAll(() => Object.assign(LIMITS_OF_A_RUN.node, { erasureRoundsPerDay: 1 }));
afterAll(() => Object.assign(LIMITS_OF_A_RUN.node, { erasureRoundsPerDay }));

/** Goal: queued erasures block no other one, and one round completes them all. Method: the day's only round is used up. */
test('erasures hide their data while many wait for the round that an operator starts', async () => {
  const cluster = new QuietCluster(1, undefined, undefined, { traits: [] });
  const pass = (ms: number) =>
    cluster.response(new Promise<void>((resolve) => cluster.run.scheduler.after(ms, 'test', resolve)));
  await cluster.until('leader', () => cluster.leader !== undefined);
  await pass(1_000);
  const { engine } = cluster.up.find((host) => host !== cluster.leader)!.node!;
  const erase = async (prefix: string): Promise<number> => {
    const outcome = await cluster.response(
      engine.write({ kind: 'erasure', ns: NS, filter: { prefix } }, TIMEOUT),
    );
    if (outcome.kind !== 'done') throw new Error(outcome.detail);
    return outcome.commitSeq;
  };
  const reached = async (id: number, state: ErasureStatus['state']): Promise<ErasureStatus> => {
    for (let attempt = 0; attempt < 300; attempt++) {
      const { outcome } = await cluster.response(
        engine.read({ kind: 'erasure', ns: NS, id }, { consistency: { kind: 'linearizable' }, ...TIMEOUT }),
      );
      if (outcome.kind === 'erasure' && outcome.erasure.state === state) return outcome.erasure;
      await pass(200);
    }
    throw new Error(`erasure ${id} is not ${state}`);
  };
  for (const id of ['ada', 'bo']) await cluster.response(cluster.write(cluster.leader!, id, 1, NS));
  const { completedMs = 0 } = await reached(await erase('ada'), 'done');

  const oldest = await erase('user');
  for (let at = 1; at <= QUEUED; at++) {
    const id = await erase(`user-${at}`);
    if (at % 50 === 0) await reached(id, 'queued');
  }
  const newest = await reached(await erase('bo'), 'queued');
  expect(newest.objects).toBe(1);
  expect(receiptDueMs(newest, 1)).toBeCloseTo(completedMs + DAY_MS, -4);

  await cluster.response(engine.startErasureRound(NS));
  const former = cluster.leader!;
  former.crash(false);
  former.boot();
  await pass(1_000);
  await reached(newest.id, 'done');
  await reached(oldest, 'done');
  const later = await erase('later');
  await pass(2_000);
  await reached(later, 'queued');
}, 120_000);
