import type { ErasureStatus } from '#contracts';
import { QuietCluster } from './quiet-cluster';

const SEED = Number(process.env['ERASURE_RECEIPT_SEED'] ?? 1);
const NS = 'agent://people';
const TIMEOUT = { timeoutMs: 5_000 };
/** Long enough for the leader to request the status of every node many times. */
const SLOW_START_MS = 10_000;

/**
 * Goal: a node confirms an erasure only after it has rewritten its files. Method: a follower returns during a round, and
 * is connected long before its states are open. It then has no replica to report, like a node that never had one.
 */
test(`a node that is still opening its states does not confirm an erasure (seed ${SEED})`, async () => {
  const cluster = new QuietCluster(SEED);
  const { scheduler } = cluster.run;
  const pass = (ms: number) => new Promise<void>((resolve) => scheduler.after(ms, 'test', resolve));
  await cluster.until('leader', () => cluster.leader !== undefined);
  await cluster.response(cluster.write(cluster.leader!, 'ada', 1, NS));
  await cluster.response(pass(1_000));
  const { engine } = cluster.leader!.node!;
  const follower = cluster.up.find((host) => host !== cluster.leader && cluster.status(host))!;
  follower.crash(false);

  const started = await cluster.response(engine.write({ kind: 'erasure', ns: NS, filter: {} }, TIMEOUT));
  if (started.kind !== 'done') throw new Error(started.detail);
  const stateAfter = async (ms: number): Promise<ErasureStatus['state'] | undefined> => {
    await cluster.response(pass(ms));
    const request = { kind: 'erasure', ns: NS, id: started.commitSeq } as const;
    const { outcome } = await cluster.response(
      engine.read(request, { consistency: { kind: 'linearizable' }, ...TIMEOUT }),
    );
    return outcome.kind === 'erasure' ? outcome.erasure.state : undefined;
  };
  expect(await stateAfter(15_000)).toBe('rewriting');

  const opened = pass(SLOW_START_MS);
  const open = follower.stores.open.bind(follower.stores);
  follower.stores.open = (group) => opened.then(() => open(group));
  follower.boot();
  expect(await stateAfter(SLOW_START_MS - 1_000)).toBe('rewriting');
  expect(await stateAfter(50_000)).toBe('done');
}, 120_000);
