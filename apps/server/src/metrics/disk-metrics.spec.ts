import { Registry } from 'prom-client';
import { groupId } from '#contracts';
import type { DiskStatus } from '#replication';
import { registerDiskMetrics } from './disk-metrics';

/** Goal: the metrics show the account of the disk, without names of namespaces. Method: scrape while it changes. */
test('the metrics follow the account, and are absent without one', async () => {
  const registry = new Registry();
  let status: DiskStatus | undefined;
  registerDiskMetrics(registry, () => status);
  const samples = async (): Promise<string[]> => (await registry.metrics()).match(/^storage_.*/gm) ?? [];
  expect(await samples()).toEqual([]);

  const waits = [
    { work: 'move', ns: 'agent://a', missingBytes: 70 },
    { work: 'move', ns: 'agent://b', missingBytes: 50 },
    { work: 'erasure', group: groupId(1), missingBytes: 60 },
  ] as const;
  status = { freeBytes: 900, marginBytes: 200, reservedBytes: 30, waits };
  const amounts = ['storage_free_bytes 900', 'storage_margin_bytes 200', 'storage_reserved_bytes 30'];
  expect(await samples()).toEqual([
    ...amounts,
    'storage_missing_bytes{work="move"} 70',
    'storage_missing_bytes{work="erasure"} 60',
  ]);

  status = { ...status, waits: [] };
  expect(await samples()).toEqual(amounts);
});
