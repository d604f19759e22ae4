import type { LogIndex, StateError } from '#contracts';
import { type BackupPort, DEFAULT_GROUP, Node, NO_SETTINGS, type SnapshotRecord } from '#replication';
import { SimCheckpoints } from '../sim-checkpoints';
import { diskError } from '../sim-disk';
import { LoneNode, SNAPSHOT_FOLDER, type NodeRun } from './lone-node';
import { LIMITS_OF_A_RUN } from './node-settings';

const NS = 'agent://test';
const SEED = 20261127;
const SEGMENT_BYTES = 4_096;
/**
 * Longer than a round of housekeeping, and than the minimum time between two snapshots that the log size triggers.
 */
const ROUND_MS = 500;
const RELEASE_MS = 70_000;
const TIMEOUT_MS = 120_000;
/** Prevents an endless test: a round of housekeeping takes a few hundred turns of the event loop. */
const MOST_TURNS = 50_000;
const LARGE = Number.MAX_SAFE_INTEGER;

jest.setTimeout(TIMEOUT_MS);

async function put({ node }: NodeRun, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    const bodyJson = JSON.stringify('x'.repeat(300));
    const operation = {
      op: 'put',
      id: `o${at % 8}`,
      type: 'thing',
      bodyJson,
      tags: {},
      parents: [],
    } as const;
    const outcome = await node.engine.write(
      { kind: 'write', ns: NS, operations: [operation] },
      { timeoutMs: 60_000 },
    );
    if (outcome.kind === 'rejected') throw new Error(outcome.detail);
  }
}

const take = ({ node }: NodeRun): Promise<SnapshotRecord> => node.engine.snapshots.take();

const pointOf = (record: SnapshotRecord | undefined): LogIndex =>
  record?.parts.find(({ group }) => group === DEFAULT_GROUP)?.index ?? (0 as LogIndex);

const snapshotsOnDisk = ({ disk }: LoneNode): readonly string[] => {
  const files = disk.list(SNAPSHOT_FOLDER).filter((name) => name !== 'MANIFEST');
  return [...new Set(files.map((name) => name.split('.')[0] as string))].sort();
};

const newestPoint = ({ archive }: NodeRun): LogIndex => pointOf(archive.records().at(-1));

const floorOf = ({ log }: NodeRun): number => log.state(DEFAULT_GROUP)?.floorIndex ?? 0;

const idsOf = ({ archive }: NodeRun): readonly string[] =>
  archive.records().map(({ snapshotId }) => snapshotId);

async function booted(host: LoneNode): Promise<NodeRun> {
  const run = await host.drive(host.boot());
  if (run === undefined) throw new Error('the node did not start');
  return run;
}

/** Runs the node until the condition is true. The error message contains `what`. */
async function until(host: LoneNode, what: string, condition: () => boolean): Promise<void> {
  const waits = async (): Promise<void> => {
    for (let turn = 0; !condition(); turn++) {
      if (turn === MOST_TURNS) throw new Error(`timeout while waiting for ${what}`);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await host.drive(waits());
}

/** Runs some rounds of housekeeping, to show that an event doesn't happen in them. */
async function rounds(host: LoneNode): Promise<void> {
  for (let round = 0; round < 10; round++) {
    host.passTime(ROUND_MS);
    let turns = 0;
    await until(host, 'some turns', () => ++turns > 20);
  }
}

/**
 * Goal: snapshots beyond the configured number are deleted, oldest first and never the newest, with the log that only
 * they needed. The log that the others need stays. Method: a real node over a simulated disk.
 */
describe('the number of retained snapshots', () => {
  const KEEP = 2;

  test('older snapshots are deleted with their files and their log, also after a crash', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES, {
      snapshotPolicy: { intervalMs: 0, keep: KEEP, keepRequested: KEEP, logBytes: LARGE },
    });
    let run = await booted(host);
    const taken: SnapshotRecord[] = [];
    for (let count = 1; count <= 5; count++) {
      await host.drive(put(run, 60));
      taken.push((await host.drive(take(run))) as SnapshotRecord);
      const kept = taken.slice(-KEEP);
      const ids = kept.map(({ snapshotId }) => snapshotId);
      await until(host, `only ${ids.join(', ')}`, () => idsOf(run).join() === ids.join());
      await until(host, 'the files of only those', () => snapshotsOnDisk(host).join() === ids.join());
      if (count <= KEEP) continue;
      // Only the oldest retained snapshot limits the trim, and all log entries after it stay.
      await host.drive(put(run, 60));
      const held = pointOf(kept[0]);
      await until(host, `a log that starts at entry ${held}`, () => floorOf(run) === held);
    }
    await host.crash(true);
    run = await booted(host);
    expect(idsOf(run)).toEqual(taken.slice(-KEEP).map(({ snapshotId }) => snapshotId));
    await host.drive(put(run, 60));
    await rounds(host);
    expect(floorOf(run)).toBe(pointOf(taken.at(-KEEP)));
  });

  test('a single retained snapshot is always the newest', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES, {
      snapshotPolicy: { intervalMs: 0, keep: 1, keepRequested: 1, logBytes: LARGE },
    });
    const run = await booted(host);
    for (let count = 0; count < 3; count++) {
      await host.drive(put(run, 5));
      const record = (await host.drive(take(run))) as SnapshotRecord;
      // The snapshot exists once the call returns. The previous one may still exist too.
      expect(idsOf(run).at(-1)).toBe(record.snapshotId);
      await until(host, 'only the newest snapshot', () => idsOf(run).length === 1);
      expect(idsOf(run)).toEqual([record.snapshotId]);
    }
  });

  test('scheduled snapshots do not replace requested ones', async () => {
    const snapshotPolicy = { intervalMs: 0, keep: 1, keepRequested: 1, logBytes: LARGE };
    const host = new LoneNode(SEED, SEGMENT_BYTES, { snapshotPolicy });
    const run = await booted(host);
    for (const prefix of ['snap', 'auto', 'auto', 'snap', 'auto'] as const) {
      await host.drive(run.node.engine.snapshots.take(prefix));
    }
    await until(host, 'one snapshot of each kind', () => idsOf(run).length === 2);
    expect(idsOf(run)).toEqual(['snap-4', 'auto-5']);
  });

  test('a lower limit applies from the start on', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES);
    const run = await booted(host);
    for (let count = 0; count < 4; count++) await host.drive(take(run));
    expect(idsOf(run)).toHaveLength(4);
    await host.crash(true);
    host.snapshotPolicy = { intervalMs: 0, keep: KEEP, keepRequested: KEEP, logBytes: LARGE };
    expect(idsOf(await booted(host))).toEqual(idsOf(run).slice(-KEEP));
  });

  test('on a nearly full disk, only the newest scheduled snapshot is retained', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES);
    const run = await booted(host);
    await host.drive(put(run, 20));
    for (let count = 0; count < 4; count++) await host.drive(run.node.engine.snapshots.take('auto'));
    const newest = idsOf(run).slice(-1);
    host.disk.capacityBytes = host.disk.usedBytes + LIMITS_OF_A_RUN.log.lowWaterBytes / 2;
    void run.log.checkSpace();
    await until(host, 'the removal of the others', () => idsOf(run).length === 1);
    expect(idsOf(run)).toEqual(newest);
  });

  test('a scheduled snapshot without room replaces the oldest one, and a requested one is refused', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES);
    const run = await booted(host);
    await host.drive(put(run, 20));
    for (let count = 0; count < 3; count++) await host.drive(run.node.engine.snapshots.take('auto'));
    host.disk.capacityBytes = host.disk.usedBytes + LIMITS_OF_A_RUN.log.lowWaterBytes + SEGMENT_BYTES;
    const refusal = (await host.drive(take(run).catch((error: unknown) => error))) as StateError;
    host.disk.capacityBytes += refusal.extras.missing_bytes! - 1;
    await expect(host.drive(take(run))).rejects.toMatchObject({ code: 'storage_full' });
    const newest = await host.drive(run.node.engine.snapshots.take('auto'));
    expect(idsOf(run)).toEqual(['auto-2', 'auto-3', newest?.snapshotId]);
  });

  test('without a limit all snapshots are retained, and the log after the oldest', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES, {
      snapshotPolicy: { intervalMs: 0, keep: 0, logBytes: LARGE },
    });
    const run = await booted(host);
    await host.drive(put(run, 60));
    const first = (await host.drive(take(run))) as SnapshotRecord;
    for (let count = 0; count < 4; count++) {
      await host.drive(put(run, 60));
      await host.drive(take(run));
    }
    await until(host, 'a trim', () => floorOf(run) === pointOf(first));
    await rounds(host);
    expect([idsOf(run).length, floorOf(run)]).toEqual([5, pointOf(first)]);
  });
});

/**
 * Goal: the node keeps the log after the newest snapshot, however large it is. It takes a newer snapshot instead, or
 * reports the problem. Only if that snapshot has no room is the log trimmed. Method: a real node over a simulated disk.
 */
describe('a log above its size limit', () => {
  const LOG_BYTES = 12 * SEGMENT_BYTES;
  const policy = { intervalMs: 0, keep: 0, logBytes: LOG_BYTES };

  test('triggers a snapshot and is trimmed to it', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES, { snapshotPolicy: policy });
    const run = await booted(host);
    await host.drive(take(run));
    for (let count = 0; count < 24; count++) {
      await host.drive(put(run, 30));
      host.passTime(RELEASE_MS / 10);
      await rounds(host);
      expect(floorOf(run)).toBeLessThanOrEqual(newestPoint(run));
    }
    expect(run.archive.records().length).toBeGreaterThan(2);
    expect(floorOf(run)).toBeGreaterThan(pointOf(run.archive.records()[0]));
    expect(run.log.stats().bytes).toBeLessThan(2 * LOG_BYTES);
    expect(host.heldLog).toEqual([]);
  });

  test('stays and is reported while snapshots fail, and is trimmed once one succeeds', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES, { snapshotPolicy: policy });
    const run = await booted(host);
    const only = (await host.drive(take(run))) as SnapshotRecord;
    host.disk.inject = ({ kind, path }) =>
      kind === 'write' && path.startsWith(SNAPSHOT_FOLDER) ? diskError('EIO') : undefined;
    for (let count = 0; count < 30; count++) {
      await host.drive(put(run, 20));
      host.passTime(RELEASE_MS / 10);
      await rounds(host);
      expect(floorOf(run)).toBeLessThanOrEqual(pointOf(only));
    }
    expect(run.log.stats().bytes).toBeGreaterThan(2 * LOG_BYTES);
    expect([host.heldLog, idsOf(run)]).toEqual([[true], [only.snapshotId]]);
    expect(host.warnings.join()).toContain('was not taken: EIO');

    host.disk.inject = undefined;
    host.passTime(RELEASE_MS);
    await until(host, 'a snapshot', () => idsOf(run).length === 2);
    await until(host, 'a log within its limit', () => host.heldLog.length === 2);
    expect(host.heldLog).toEqual([true, false]);
    expect(floorOf(run)).toBeGreaterThan(pointOf(only));
    expect(floorOf(run)).toBeLessThanOrEqual(newestPoint(run));
  });

  test('is reported on a nearly full disk, and then trimmed if no snapshot has room', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES, { snapshotPolicy: { ...policy, logBytes: LARGE } });
    const run = await booted(host);
    const only = (await host.drive(take(run))) as SnapshotRecord;
    await host.drive(put(run, 60));
    const { capacityBytes } = host.disk;
    host.disk.capacityBytes = host.disk.usedBytes + LIMITS_OF_A_RUN.log.lowWaterBytes;
    await expect(host.drive(put(run, 60))).rejects.toThrow('nearly full');
    await until(host, 'the report', () => host.heldLog.length === 1);
    await rounds(host);
    expect([host.heldLog, floorOf(run)]).toEqual([[true], pointOf(only)]);
    await expect(host.drive(take(run))).rejects.toMatchObject({
      code: 'storage_full',
      extras: { node_id: expect.any(String) as string, missing_bytes: expect.any(Number) as number },
    });

    host.passTime(RELEASE_MS);
    await until(host, 'the end of the report', () => host.heldLog.length === 2);
    await until(host, 'free space', () => run.log.space() === 'ok');
    expect(floorOf(run)).toBeGreaterThan(pointOf(only));
    await rounds(host);
    const { disk } = run.node.admin.status();
    expect([idsOf(run), disk?.waits, host.warnings]).toMatchObject([
      [only.snapshotId],
      [{ work: 'snapshot' }],
      [],
    ]);

    host.disk.capacityBytes = capacityBytes;
    await until(host, 'the snapshot that has waited', () => idsOf(run).length === 2);
  });

  test('is released on a nearly full disk by a snapshot that is smaller than it', async () => {
    const host = new LoneNode(SEED, SEGMENT_BYTES);
    const run = await booted(host);
    await host.drive(run.node.engine.namespaces.set(NS, { ...NO_SETTINGS, historyBytes: 1_024 }));
    await host.drive(take(run));
    await host.drive(put(run, 120));
    host.disk.capacityBytes = host.disk.usedBytes + LIMITS_OF_A_RUN.log.lowWaterBytes - 2 * SEGMENT_BYTES;
    void run.log.checkSpace();
    await until(host, 'a trimmed log', () => run.log.stats().activeSegments === 1);
    await until(host, 'free space', () => run.log.space() === 'ok');
    expect([idsOf(run), floorOf(run)]).toEqual([['snap-1', 'auto-2-base'], newestPoint(run)]);
  });
});

/**
 * Goal: a snapshot can be rolled forward past the creation of a group. Method: a real node that writes more to the new
 * group than its log keeps otherwise.
 */
test('the whole log of a group is kept for a snapshot that is older than the group', async () => {
  const host = new LoneNode(SEED, SEGMENT_BYTES);
  const run = await booted(host);
  await host.drive(take(run));
  const elsewhere = { ...NO_SETTINGS, replicas: 2 };
  const { group } = (await host.drive(run.node.engine.namespaces.set(NS, elsewhere)))!;
  await host.drive(put(run, 120));
  await rounds(host);
  expect(run.log.state(group)?.floorIndex).toBe(1);
});

/**
 * Goal: a node that deletes a replica reports leftovers until no snapshot contains the replica. Method: the node's
 * status is compared with its disk after each disk operation.
 */
test('a replica counts as deleted only once its snapshots are deleted', async () => {
  const host = new LoneNode(SEED, SEGMENT_BYTES);
  const run = await booted(host);
  await host.drive(put(run, 10));
  await host.drive(take(run));
  const { node } = run;
  const replica = node['context'].driver.get(DEFAULT_GROUP)!;
  const deleted = node['context'].host.destroy(replica);
  const hasPart = (): boolean => host.disk.list(SNAPSHOT_FOLDER).some((name) => name.endsWith('group-1'));
  expect(hasPart()).toBe(true);
  await until(host, 'the removal', () => {
    const isClean = !node.admin.status().forgetting;
    if (isClean) expect(hasPart()).toBe(false);
    return isClean;
  });
  await host.drive(deleted);
});

test('a replica counts as deleted only once its derived files are deleted', async () => {
  let isReadable = false;
  const derived = { purge: () => Promise.resolve(isReadable) };
  jest.spyOn(Node, 'open').mockImplementationOnce((options) => Node.open({ ...options, derived }));
  const host = new LoneNode(SEED, SEGMENT_BYTES);
  const { node, log } = await booted(host);
  await host.drive(node['context'].host.destroy(node['context'].driver.get(DEFAULT_GROUP)!));
  await until(host, 'a purged log', () => !log.holdsForgotten);
  expect(node.admin.status().forgetting).toBe(true);
  isReadable = true;
  await until(host, 'the removal', () => !node.admin.status().forgetting);
});

/** A backup that has all entries while it works. */
class SwitchedBackup implements BackupPort {
  isWorking = true;
  saveLog: BackupPort['saveLog'] = () => (this.isWorking ? 'saved' : 'lost');
  tryToSaveLog: BackupPort['tryToSaveLog'] = () => Promise.resolve(this.isWorking);
  isCurrent = () => this.isWorking;
  holdsPart = () => false;
  removeNamespace = () => true;
}

async function withBackup(keep = 0) {
  const snapshotPolicy = { intervalMs: 0, keep, keepRequested: keep, logBytes: LARGE };
  const host = new LoneNode(SEED, SEGMENT_BYTES, { snapshotPolicy });
  const backup = (host.backups = new SwitchedBackup());
  host.hasCheckpoints = true;
  const run = await booted(host);
  await host.drive(put(run, 60));
  return { host, backup, run };
}

const formsOf = ({ archive }: NodeRun): readonly string[] =>
  archive
    .records()
    .map(({ parts }) => (parts.some(({ checkpoint }) => checkpoint?.isDetached) ? 'copied' : 'linked'));

/** Goal: one corrupt file never destroys a lone group and all its snapshots, unless a backup has the data. */
describe('a group with one voter and a configured backup', () => {
  test('gets hard links only while the backup is current, and a copy as soon as it is not', async () => {
    const { host, backup, run } = await withBackup();
    await host.drive(take(run));
    await rounds(host);
    expect(formsOf(run)).toEqual(['linked']);
    backup.isWorking = false;
    await until(host, 'a copy', () => formsOf(run).join() === 'linked,copied');
    await host.drive(take(run));
    host.passTime(RELEASE_MS);
    await rounds(host);
    expect(formsOf(run)).toEqual(['linked', 'copied', 'copied']);
  });

  test('gets a copy after a start only if the backup stays silent', async () => {
    const { host, backup, run } = await withBackup();
    await host.drive(take(run));
    await host.crash(false);
    backup.isWorking = false;
    const next = await booted(host);
    await rounds(host);
    expect(formsOf(next)).toEqual(['linked']);
    host.passTime(3 * RELEASE_MS);
    await until(host, 'a copy', () => formsOf(next).join() === 'linked,copied');
  });

  test('keeps its last copy and the log after it until the next copy is verified', async () => {
    const { host, backup, run } = await withBackup();
    backup.isWorking = false;
    const copied = await host.drive(take(run));
    backup.isWorking = true;
    await host.drive(put(run, 60));
    await host.drive(take(run));
    await rounds(host);
    await host.crash(false);

    backup.isWorking = false;
    host.snapshotPolicy = { intervalMs: 0, keep: 1, keepRequested: 1, logBytes: 1 };
    const copying = jest.spyOn(SimCheckpoints.prototype, 'detach').mockRejectedValue(diskError('EIO'));
    const next = await booted(host);
    await rounds(host).finally(() => copying.mockRestore());
    expect([formsOf(next), floorOf(next)]).toEqual([['copied', 'linked'], pointOf(copied)]);
    host.passTime(3 * RELEASE_MS);
    await until(host, 'its deletion', () => !idsOf(next).includes(copied!.snapshotId));
    expect(formsOf(next).at(-1)).toBe('copied');
  });

  test('still gets the snapshot that its backup needs if a copy has no room', async () => {
    const { host, backup, run } = await withBackup();
    backup.isWorking = false;
    const sizes = jest.spyOn(SimCheckpoints.prototype, 'bytesToDetach').mockReturnValue(LARGE);
    await expect(host.drive(take(run))).rejects.toMatchObject({ code: 'storage_full' });
    await host.drive(run.node.engine.snapshots.take('base')).finally(() => sizes.mockRestore());
    expect([formsOf(run), host.warnings.at(-1)]).toEqual([['linked'], expect.stringContaining('only links')]);
    await until(host, 'a copy', () => formsOf(run).join() === 'linked,copied');
  });
});

/** Goal: a request deletes no entries that only the log has, unless it is forced or the disk needs the room. */
describe('a requested trim', () => {
  async function trim({ node }: NodeRun, { snapshotId }: SnapshotRecord, isForced = false): Promise<void> {
    const { snapshots } = node.engine;
    await snapshots.trim(await snapshots.planTrim(snapshotId, isForced));
  }

  async function withFailingUpload() {
    const { host, backup, run } = await withBackup();
    backup.saveLog = () => 'waiting';
    backup.tryToSaveLog = (group) => Promise.resolve(group !== DEFAULT_GROUP);
    return { host, run, record: (await host.drive(take(run)))! };
  }

  test('changes no group while the backup lacks entries of one, unless it is forced', async () => {
    const { host, run, record } = await withFailingUpload();
    const floors = () => run.log.groups().map((group) => run.log.state(group)?.floorIndex);
    const before = floors();
    await expect(host.drive(trim(run, record))).rejects.toMatchObject({ code: 'not_ready' });
    expect([floors(), host.alarms]).toEqual([before, []]);
    await host.drive(trim(run, record, true));
    // A second trim deletes no entries, so it needs no force.
    await host.drive(trim(run, record));
    expect([floorOf(run), host.alarms]).toEqual([pointOf(record), ['backup_gap']]);
  });

  test('needs no force on a nearly full disk', async () => {
    const { host, run, record } = await withFailingUpload();
    host.disk.capacityBytes = host.disk.usedBytes + LIMITS_OF_A_RUN.log.lowWaterBytes / 2;
    await host.drive(run.log.checkSpace());
    await host.drive(trim(run, record));
    expect([floorOf(run), host.alarms]).toEqual([pointOf(record), ['backup_gap']]);
  });

  test('keeps the log of the last copied snapshot while the backup is not current', async () => {
    const { host, backup, run } = await withBackup();
    backup.isWorking = false;
    await host.drive(take(run));
    backup.isWorking = true;
    await host.drive(put(run, 60));
    const linked = (await host.drive(take(run)))!;
    await rounds(host);
    await host.crash(false);
    backup.isCurrent = () => false;
    await expect(host.drive(trim(await booted(host), linked))).rejects.toThrow('shares its files');
  });
});

test('the last snapshot can be deleted without a confirmation only while the backup is current', async () => {
  const { host, backup, run } = await withBackup();
  backup.isWorking = false;
  const { snapshotId } = (await host.drive(take(run)))!;
  const deleted = () => host.drive(run.node.engine.snapshots.delete(snapshotId, false));
  await expect(deleted()).rejects.toMatchObject({ code: 'conflict' });
  backup.isWorking = true;
  await deleted();
  expect(snapshotsOnDisk(host)).toEqual([]);
  await host.crash(true);
  const next = await booted(host);
  await rounds(host);
  expect(idsOf(next)).toEqual([]);
});
