/**
 * Goal: a due tenant costs the same among any number of others. Method: a real state whose tenants have a shorter retention
 * than their group, and a count of the reads of the replica's position.
 */
import type { Command } from '#contracts';
import { readApplied, readNamespace } from '#state-machine';
import { applyNext, MemoryStateStore } from '#testkit';
import { GroupRetention } from './group-retention';

const LONG = { retentionMs: Number.MAX_SAFE_INTEGER / 4, retentionCommits: 1_000_000 };

async function readsOfOneTrim(idleTenants: number): Promise<number> {
  const store = new MemoryStateStore();
  const trimmed: string[] = [];
  let reads = 0;
  const replica = {
    store,
    time: { nowMs: (): number => 0 },
    get commitSeq(): number {
      reads += 1;
      return readApplied(store).commitSeq;
    },
    proposals: {
      accepts: (): boolean => true,
      submit: ({ command }: { command: Command & { ns: string } }): void => {
        trimmed.push(command.ns);
        applyNext(store, command);
      },
    },
  };
  const limits = {
    areByNamespace: true,
    ofGroup: () => LONG,
    ofNamespace: (ns: string) => ({ ...LONG, retentionCommits: ns === 'due' ? 1 : 10_000 }),
  };
  const context = { clock: { monotonicMs: () => 0 }, writer: { refreshed: () => Promise.resolve() } };
  const retention = new GroupRetention({ ...context, replica, limits } as never);
  for (const ns of ['due', ...Array.from({ length: idleTenants }, (_, at) => `idle-${at}`)]) {
    const put = { op: 'put', id: 'a', type: 't', bodyJson: '1', tags: {}, parents: [] } as const;
    applyNext(store, { kind: 'write', ns, operations: [put] });
    retention.review(ns, readNamespace(store, ns));
  }
  await retention.trimDue();
  expect(trimmed).toEqual(['due']);
  return reads;
}

test('trimming a tenant does not check the deadlines of the others', async () => {
  expect(await readsOfOneTrim(200)).toBe(await readsOfOneTrim(2));
});
