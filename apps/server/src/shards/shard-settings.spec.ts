import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defaultShards } from './shard-settings';

const GIBIBYTE = 2 ** 30;
const dataDir = mkdtempSync(join(tmpdir(), 'agentstate-shards-'));
const config = { dataDir, devMode: false, memoryLimitBytes: 64 * GIBIBYTE };
afterAll(() => rmSync(dataDir, { recursive: true }));

test('a new node derives its shards from its limits, and then keeps their number', () => {
  expect([0, 0.5, 2, 4, 9, 64].map((cpus) => defaultShards(config, cpus))).toEqual([1, 1, 1, 2, 4, 8]);
  expect(defaultShards({ ...config, memoryLimitBytes: 2 * GIBIBYTE }, 16)).toBe(2);
  expect(defaultShards({ ...config, devMode: true }, 16)).toBe(1);
  writeFileSync(join(dataDir, 'node.json'), '');
  expect(defaultShards(config, 16)).toBe(1);
  mkdirSync(join(dataDir, 'shards/2'), { recursive: true });
  expect(defaultShards(config, 0)).toBe(3);
});
