import type { CommandOutcome } from '#contracts';
import { LoneNode, type NodeRun } from './lone-node';

/**
 * Goal: the writes of a single client reach the disk without waiting for the event loop, and concurrent writes still
 * share a sync. Method: a real node on a simulated disk, whose operations the test counts.
 */
async function startNode() {
  const host = new LoneNode(1, 1_048_576);
  let { node } = (await host.drive(host.boot())) as NodeRun;
  const ns = 'agent://lone';
  const put = (id: string): Promise<CommandOutcome> =>
    node.engine.write(
      { kind: 'write', ns, operations: [{ op: 'put', id, type: 't', bodyJson: '1', tags: {}, parents: [] }] },
      { timeoutMs: 5_000 },
    );
  const settle = async (work: Promise<unknown>): Promise<void> => {
    await host.drive(work);
    await new Promise((resolve) => setImmediate(resolve));
  };
  /** Returns the number of disk operations for puts that start together. */
  const operationsFor = async (ids: string): Promise<number> => {
    const before = host.disk.history.length;
    await settle(Promise.all([...ids].map(put)));
    return host.disk.history.length - before;
  };
  const restart = async (): Promise<void> => {
    await host.crash(true);
    ({ node } = (await host.drive(host.boot())) as NodeRun);
  };
  const has = async (id: string): Promise<boolean> => {
    const options = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;
    return (await host.drive(node.engine.read({ kind: 'get', ns, id }, options)))?.outcome.kind === 'object';
  };
  for (const id of 'xy') await settle(put(id));
  return { host, put, settle, operationsFor, restart, has };
}

test('a lone write starts at once, and is acknowledged only after its sync', async () => {
  const { host, put, settle, restart, has } = await startNode();
  let isAcknowledged = false;
  const written = put('a').then(() => (isAcknowledged = true));
  expect(host.disk.pendingOperations).toBe(1);
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  expect(isAcknowledged).toBe(false);
  await settle(written);
  await restart();
  expect(await has('a')).toBe(true);
});

test('only the first burst after a lone write takes a second sync', async () => {
  const { operationsFor } = await startNode();
  const oneSync = await operationsFor('a');
  expect(await operationsFor('bcde')).toBe(2 * oneSync);
  expect(await operationsFor('fghi')).toBe(oneSync);
  expect(await operationsFor('jklm')).toBe(oneSync);
});
