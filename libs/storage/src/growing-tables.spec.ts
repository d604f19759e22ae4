import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GrowingTables } from './growing-tables';

it('syncs new table files while they grow, and tolerates a deleted folder', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'growing-tables-'));
  const grow = (...names: string[]): void => names.forEach((name) => appendFileSync(join(folder, name), 'x'));
  const tables = new GrowingTables(folder);
  try {
    grow('1.sst');
    expect(await tables.sync()).toEqual([]);
    grow('2.sst', '3.log');
    expect(await tables.sync()).toEqual(['2.sst']);
    expect(await tables.sync()).toEqual([]);
    grow('2.sst');
    expect(await tables.sync()).toEqual(['2.sst']);
  } finally {
    rmSync(folder, { recursive: true });
  }
  expect(await tables.sync()).toEqual([]);
});
