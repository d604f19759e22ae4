import type { NodeRun } from './lone-node';
import { LoneNode } from './lone-node';

const NS = 'agent://full';

const put = (run: NodeRun, id: string, timeoutMs = 60_000): Promise<unknown> => {
  const operation = { op: 'put' as const, id, type: 't', bodyJson: '1', tags: {}, parents: [] };
  return run.node.engine.write({ kind: 'write', ns: NS, operations: [operation] }, { timeoutMs });
};
const get = (run: NodeRun, id: string): Promise<unknown> =>
  run.node.engine
    .read({ kind: 'get', ns: NS, id }, { consistency: { kind: 'linearizable' }, timeoutMs: 1_000 })
    .then(({ outcome }) => outcome);

async function untilStuck({ node }: NodeRun): Promise<void> {
  while (!node.replicas().some(({ commit, applied }) => commit > applied)) await new Promise(setImmediate);
}

/**
 * Goal: a full disk under the state doesn't stop the node. Reads continue, writes are rejected, and writes resume
 * once there is free space. Method: the store rejects writes, as RocksDB does after a failed write or flush.
 */
test('a node keeps running while the disk of its state is full', async () => {
  const host = new LoneNode(1, 65_536);
  const run = (await host.drive(host.boot()))!;
  await host.drive(put(run, 'before'));

  host.stores.setFull(true);
  // Committed now, and applied once there is free space.
  const waiting = put(run, 'waiting');
  await host.drive(untilStuck(run));
  await expect(host.drive(put(run, 'refused'))).rejects.toMatchObject({ code: 'storage_full' });
  expect(await host.drive(get(run, 'before'))).toMatchObject({ kind: 'object' });
  expect(run.node.engine.readiness().filter(({ ok }) => !ok)).toMatchObject([{ name: 'group_1' }]);
  expect(run.node.admin.status().space).toBe('low');

  host.stores.setFull(false);
  await host.drive(waiting);
  await host.drive(put(run, 'after'));
  expect(await host.drive(get(run, 'waiting'))).toMatchObject({ kind: 'object' });
  expect(host.warnings).toEqual([]);
}, 60_000);
