/** Goal: connections leave the files that RocksDB keeps open. */
import { fileBudget } from './file-budget';

test('groups whose share is less than 64 table files take the rest from the connections', () => {
  const { tableFiles, apiConnections, adminConnections } = fileBudget(4_096, 16, 0);
  expect(tableFiles).toBeLessThan(16 * 64);
  expect(apiConnections + adminConnections).toBe(2_048 - 16 * 8 - (16 * 64 - tableFiles));
});

test('many groups on a low limit still get connections', () => {
  expect(fileBudget(1_024, 32, 0).apiConnections).toBeGreaterThan(128);
});
