import type { GroupId } from '#contracts';
import type { SnapshotPart } from '#replication';
import { StatePieces } from '#state-machine';
import { SimDisk, diskError, seededRandom, sha256 } from '#testkit';
import { FOLDER, diskOf, openOn, sampleState, take } from '../testing/sample';
import type { Archive } from './archive';
import { partName } from './part-names';
import { readPart } from './read-part';
import type { SnapshotDisk } from './snapshot-disk';

const FATES = 4;
const states = [sampleState(3), sampleState(150)];

/** Runs disk operations until `operations` have run or the work is done. */
async function drive(disk: SimDisk, work: Promise<unknown>, operations: number): Promise<boolean> {
  let isDone = false;
  work.then(
    () => (isDone = true),
    () => (isDone = true),
  );
  while (!isDone && disk.history.length < operations) {
    await new Promise((resolve) => setImmediate(resolve));
    if (disk.history.length < operations) disk.runNext();
  }
  return isDone;
}

/** Takes two snapshots and removes the older one; adds each acknowledged step to `acknowledged`. */
async function workload(disk: SnapshotDisk, acknowledged: Set<string>): Promise<void> {
  const archive = await openOn(disk);
  for (const id of ['snap-1', 'snap-2']) {
    await take(archive, id, states);
    acknowledged.add(id);
  }
  acknowledged.delete('snap-1');
  await archive.retain(({ snapshotId }) => snapshotId !== 'snap-1');
  acknowledged.add('removed');
}

const withoutBytes = ({ bytes, ...part }: SnapshotPart): object => (bytes > 0 ? part : {});

async function expectComplete(disk: SimDisk, archive: Archive): Promise<void> {
  for (const { snapshotId, parts } of archive.records()) {
    expect(parts).toHaveLength(2);
    for (const part of parts) {
      const path = `${FOLDER}/${partName(snapshotId, part.group)}`;
      const read = await readPart({ disk, path, digest: sha256, onPiece: () => undefined });
      expect(read).toEqual({ snapshotId, bytes: part.bytes, part: withoutBytes(part) });
    }
  }
}

/**
 * Goal: a snapshot exists completely or not at all, and an acknowledged one is kept. Method: the work is cut off after
 * each disk operation, by a kill or by a crash that loses, keeps or tears unsynced data.
 */
it('survives a crash after every disk operation', async () => {
  const whole = new SimDisk();
  expect(await drive(whole, workload(whole, new Set()), Infinity)).toBe(true);
  const total = whole.history.length;
  expect(total).toBeGreaterThan(25);
  for (let operations = 0; operations <= total; operations++) {
    for (let fate = 0; fate < FATES; fate++) {
      const disk = new SimDisk();
      const acknowledged = new Set<string>();
      const life = { alive: true };
      await drive(disk, workload(diskOf(disk, life), acknowledged), operations);
      life.alive = false;
      if (fate === 0) disk.end();
      else disk.crash(seededRandom(operations * 10 + fate));
      disk.automatic = true;
      const archive = await openOn(disk);
      const names = archive.records().map(({ snapshotId }) => snapshotId);
      for (const id of acknowledged) if (id !== 'removed') expect(names).toContain(id);
      if (acknowledged.has('removed')) expect(names).toEqual(['snap-2']);
      await expectComplete(disk, archive);
      // No other file is left, and the archive stays usable.
      const files = names.flatMap((id) => [`${id}.group-0`, `${id}.group-1`]);
      expect(new Set(disk.list(FOLDER).filter((name) => name !== 'MANIFEST'))).toEqual(new Set(files));
      await take(archive, 'snap-3', states);
      expect((await openOn(disk)).records().map(({ snapshotId }) => snapshotId)).toEqual([
        ...names,
        'snap-3',
      ]);
    }
  }
}, 120_000);

async function rewrite(archive: Archive, snapshotId: string, part: SnapshotPart): Promise<void> {
  const pieces = new StatePieces(sampleState(2), sha256);
  const writer = archive.begin(snapshotId, part.group, 1);
  await writer.write(pieces.next());
  const { group, index, term, commitSeq } = part;
  const next = await writer.finish({ group, index, term, commitSeq, rows: 2, digest: pieces.digest });
  await archive.replace(snapshotId, next, { ...next, revision: 1 });
}

/** Goal: a part that is being replaced is the old one or the new one, and only that one has a file. Method: as above. */
it('replaces a part despite a crash after every disk operation', async () => {
  for (let operations = 0, isDone = false; !isDone; operations++) {
    for (let fate = 0; fate < FATES; fate++) {
      const disk = new SimDisk();
      disk.automatic = true;
      const life = { alive: true };
      const before = await openOn(diskOf(disk, life));
      const { parts } = await take(before, 'snap-1', states);
      disk.automatic = false;
      isDone = await drive(disk, rewrite(before, 'snap-1', parts[1]!), disk.history.length + operations);
      life.alive = false;
      if (fate === 0) disk.end();
      else disk.crash(seededRandom(operations * 10 + fate));
      disk.automatic = true;
      const archive = await openOn(disk);
      const part = archive.records()[0]!.parts[1]!;
      expect(isDone ? [2] : [2, 150]).toContain(part.rows);
      expect(await archive.read('snap-1', part, sha256, () => Promise.resolve())).toBe('intact');
      expect([...disk.list(FOLDER)].sort()).toEqual([
        'MANIFEST',
        'snap-1.group-0',
        partName('snap-1', part.group, part.revision),
      ]);
    }
  }
});

it('removes files that an earlier attempt failed to remove', async () => {
  const disk = new SimDisk();
  disk.automatic = true;
  const archive = await openOn(disk);
  for (const id of ['snap-1', 'snap-2']) await take(archive, id, states);
  await archive.begin('snap-3', 0 as GroupId).write(new StatePieces(sampleState(3), sha256).next());
  disk.inject = ({ kind }) => (kind === 'remove' ? diskError('EIO') : undefined);
  const remove = (): Promise<void> => archive.retain(({ snapshotId }) => snapshotId !== 'snap-1');
  await expect(remove()).rejects.toThrow('EIO');
  await expect(archive.discard('snap-3')).rejects.toThrow('EIO');
  disk.inject = undefined;
  await remove();
  expect(disk.list(FOLDER).filter((name) => !name.startsWith('snap-2.'))).toEqual(['MANIFEST']);
});

it('detects a flipped bit anywhere in a part or the manifest', async () => {
  const disk = new SimDisk();
  disk.automatic = true;
  const { parts } = await take(await openOn(disk), 'snap-1', states);
  const path = `${FOLDER}/${partName('snap-1', (parts[1] as (typeof parts)[number]).group)}`;
  const read = (): Promise<unknown> => readPart({ disk, path, digest: sha256, onPiece: () => undefined });
  for (let at = 0; at < disk.contents(path).length; at += 7) {
    disk.corrupt(path, at, 0x20);
    await expect(read()).rejects.toThrow(path);
    disk.corrupt(path, at, 0x20);
  }
  await read();
  for (let at = 0; at < disk.contents(`${FOLDER}/MANIFEST`).length; at++) {
    disk.corrupt(`${FOLDER}/MANIFEST`, at, 0x04);
    await expect(openOn(disk)).rejects.toThrow('MANIFEST');
    disk.corrupt(`${FOLDER}/MANIFEST`, at, 0x04);
  }
});
