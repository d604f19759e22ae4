import type { ErasureStatus } from '#contracts';
import { COMMAND_LEVEL, type DumpStream } from '#replication';
import { LIMITS_OF_A_RUN } from './node-settings';
import { QuietCluster } from './quiet-cluster';

// Goal: an erasure waits for a dump that began before it, but only up to its limit.

const SEED = 1;
const TIMEOUT = { timeoutMs: 5_000 };
const WAIT_MS = LIMITS_OF_A_RUN.node.erasureReaderWaitMs;

interface Erasing {
  readonly dump: DumpStream;
  readonly stateAfter: (ms: number) => Promise<ErasureStatus['state'] | undefined>;
}

async function erasingDuringDump(): Promise<Erasing> {
  const cluster = new QuietCluster(SEED);
  await cluster.until('formation', () => cluster.leader?.node?.engine.commandLevel === COMMAND_LEVEL);
  const host = cluster.leader!;
  const { engine } = host.node!;
  await cluster.response(cluster.write(host, 'ada', 1, 'people'));
  for (const id of ['a', 'b']) await cluster.response(cluster.write(host, id, 1, 'files'));
  const dump = (await cluster.response(engine.snapshots.dump()))!;
  const started = await cluster.response(
    engine.write({ kind: 'erasure', ns: 'people', filter: {} }, TIMEOUT),
  );
  if (started.kind !== 'done') throw new Error(started.detail);
  const stateAfter: Erasing['stateAfter'] = async (ms) => {
    await cluster.response(new Promise<void>((resolve) => cluster.run.scheduler.after(ms, 'test', resolve)));
    const request = { kind: 'erasure', ns: 'people', id: started.commitSeq } as const;
    const { outcome } = await cluster.response(
      engine.read(request, { consistency: { kind: 'linearizable' }, ...TIMEOUT }),
    );
    return outcome.kind === 'erasure' ? outcome.erasure.state : undefined;
  };
  return { dump, stateAfter };
}

test('a slow dump has all its objects, and the receipt follows its end', async () => {
  const { dump, stateAfter } = await erasingDuringDump();
  expect(await stateAfter(WAIT_MS - 5_000)).toBe('rewriting');
  expect([...dump.next(1e6), ...dump.next(1e6), ...dump.next(1e6)]).toHaveLength(3);
  dump.close();
  expect(await stateAfter(4_000)).toBe('done');
}, 120_000);

test('a dump that outlasts the limit fails, and no longer delays the receipt', async () => {
  const { dump, stateAfter } = await erasingDuringDump();
  expect(await stateAfter(WAIT_MS + 10_000)).toBe('done');
  expect(() => [dump.next(1e6), dump.next(1e6)]).toThrow('closed');
}, 120_000);
