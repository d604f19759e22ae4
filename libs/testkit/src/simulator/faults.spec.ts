import { QuietCluster } from './quiet-cluster';

// Goal: no fault outlasts the end of the faults. Otherwise the simulator would blame the product for a lack of progress.

test('a full disk is repaired while an empty one replaces it', () => {
  const { hosts, faults } = new QuietCluster(1).run;
  const host = hosts.get(1)!;
  host.disk.capacityBytes = 0;
  host.hideLog();
  faults.end();
  host.restoreLog();
  expect(host.disk.capacityBytes).toBe(Number.MAX_SAFE_INTEGER);
});
