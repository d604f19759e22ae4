import type { GroupId, LogIndex } from '#contracts';
import type { LogStats } from '../../ports';
import { BackupWait } from './backup-wait';

function setUp() {
  const node = { uploaded: 0, freeBytes: 1_000, nowMs: 0 };
  const wait = new BackupWait({
    backups: { saveLog: (_, through) => (through <= node.uploaded ? 'saved' : 'waiting') },
    log: { stats: () => ({ freeBytes: node.freeBytes, marginBytes: 100 }) as LogStats },
    clock: { monotonicMs: () => node.nowMs },
    logBytes: 100,
  });
  return { node, trimmable: (wanted: number) => wait.trimmableTo(1 as GroupId, wanted as LogIndex) };
}

test('a log that is always ahead of its backup is trimmed up to each finished upload', () => {
  const { node, trimmable } = setUp();
  expect(trimmable(10)).toBe(0);
  node.uploaded = 15;
  expect([trimmable(20), trimmable(30)]).toEqual([10, 0]);
});

test('an upload that hangs holds the log until the disk is about to refuse writes', () => {
  const { node, trimmable } = setUp();
  trimmable(10);
  node.nowMs = 3_600_000;
  expect(trimmable(20)).toBe(0);
  node.freeBytes = 199;
  expect([trimmable(20), trimmable(30)]).toEqual([20, 0]);
});
