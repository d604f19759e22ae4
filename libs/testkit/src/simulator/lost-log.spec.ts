/**
 * Goal: a node whose state and log don't match refuses to start and keeps its state. Method: the real node over a
 * simulated disk whose log is removed or replaced while the node is stopped.
 */
import { LostEntries } from '#raft';
import { DEFAULT_GROUP, StateCorruption } from '#replication';
import { readApplied } from '#state-machine';
import { SimDisk } from '../sim-disk';
import { LoneNode, type NodeRun } from './lone-node';

const SEED = 20261127;

async function put({ node }: NodeRun, id: string): Promise<void> {
  const operation = { op: 'put', id, type: 'thing', bodyJson: '{}', tags: {}, parents: [] } as const;
  const command = { kind: 'write', ns: 'agent://test', operations: [operation] } as const;
  await node.engine.write(command, { timeoutMs: 60_000 });
}

/** Returns a stopped node that has stored some objects. Each start begins a new term. */
async function stopped({ starts = 1, puts = 1 } = {}): Promise<LoneNode> {
  const lone = new LoneNode(SEED, 1 << 20);
  for (let start = 0; start < starts; start++) {
    const run = (await lone.drive(lone.boot()))!;
    for (let id = 0; id < puts; id++) await lone.drive(put(run, `object-${id}`));
    await lone.drive(run.node.engine.stop());
  }
  return lone;
}

async function expectRefused(
  lone: LoneNode,
  error: typeof StateCorruption | typeof LostEntries,
): Promise<void> {
  // Twice: the first attempt must close the rejected state again.
  await expect(lone.drive(lone.boot())).rejects.toThrow(error);
  await expect(lone.drive(lone.boot())).rejects.toThrow(error);
  const state = await lone.stores.open(DEFAULT_GROUP);
  expect(readApplied(state).commitSeq).toBeGreaterThan(0);
}

test.each([true, false])('the whole log is missing (initial member: %s)', async (founder) => {
  const lone = await stopped();
  lone.identity = { ...lone.identity, founder };
  lone.disk = new SimDisk();
  await expectRefused(lone, LostEntries);
});

test.each([true, false])('the log is missing one group (initial member: %s)', async (founder) => {
  const lone = await stopped();
  const run = (await lone.drive(lone.boot()))!;
  run.log.forget(DEFAULT_GROUP);
  await lone.drive(new Promise<void>((resolve) => run.log.append([], resolve)));
  await lone.crash(false);
  lone.identity = { ...lone.identity, founder };
  await expectRefused(lone, LostEntries);
});

test('the log is shorter than the state', async () => {
  const lone = await stopped();
  const [segment] = lone.disk.files().filter((file) => file.startsWith('wal/'));
  const before = lone.disk.contents(segment!);
  const run = (await lone.drive(lone.boot()))!;
  await lone.drive(put(run, 'lost'));
  await lone.drive(run.node.engine.stop());
  lone.disk.place(segment!, before);
  await expectRefused(lone, LostEntries);
});

test('the log has other entries than the state', async () => {
  const lone = await stopped({ puts: 5 });
  const { disk } = await stopped({ starts: 5 });
  lone.disk = disk;
  await expectRefused(lone, StateCorruption);
});
