import { rmSync, truncateSync, copyFileSync, cpSync, readdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { runCommand } from '../../test/scripted-node';
import { FIXTURES, listing, newFolder } from '../../test/stored-folders';
import { snapshotsIn } from '../data/data-folder';

// Goal: a restore that is declined or refused leaves nothing behind. Method: compare real data folders.

const restore = (dataDir: string, reply: string, ...args: string[]): ReturnType<typeof runCommand> =>
  runCommand(['restore', '--data-dir', dataDir, ...args], { person: { ask: () => Promise.resolve(reply) } });

test.each([
  ['is declined', [], 'n', 'canceled'],
  ['is declined in a folder without snapshots', ['snapshots'], 'n', 'canceled'],
  ['is declined in a folder without a manifest', ['snapshots/MANIFEST'], 'n', 'canceled'],
  ['lacks the log', ['wal'], 'y', 'mount it'],
  ['lacks the state', ['groups'], 'y', 'contains no node state'],
  ['lacks the identity', ['node.json'], 'y', 'node.json is missing'],
])('a restore of the own state that %s', async (_, removed, reply, message) => {
  const dataDir = newFolder('6');
  for (const name of removed) rmSync(path.join(dataDir, name), { recursive: true });
  const before = listing(dataDir);
  expect(await restore(dataDir, reply)).toMatchObject({
    code: 1,
    err: expect.stringContaining(message) as string,
  });
  expect(listing(dataDir)).toEqual(before);
});

test('a restore of a snapshot that is declined', async () => {
  const dataDir = newFolder('6');
  const before = listing(dataDir);
  const [snapshot] = await snapshotsIn(dataDir);
  expect((await restore(dataDir, 'n', '--snapshot-id', snapshot!.snapshotId)).err).toContain('canceled');
  expect(listing(dataDir)).toEqual(before);
});

test.each([
  ['n', 'canceled'],
  ['y', 'no complete backup'],
])('a restore of an empty backup into a new folder, with the reply %s', async (reply, message) => {
  const parent = newFolder();
  expect((await restore(path.join(parent, 'a/b'), reply, '--from', newFolder())).err).toContain(message);
  expect(listing(parent)).toEqual([]);
});

test('an import of a truncated snapshot into a new folder', async () => {
  const [parent, file] = [newFolder(), path.join(newFolder(), 'file')];
  copyFileSync(path.join(FIXTURES, '6/exported.snapshot'), file);
  truncateSync(file, statSync(file).size - 10);
  const args = ['snapshot', 'import', '--data-dir', path.join(parent, 'a'), '--from', file];
  expect((await runCommand(args)).code).toBe(1);
  expect(listing(parent)).toEqual([]);
});

test('the snapshot of the state gets its name only after the confirmation, which may never come', async () => {
  const dataDir = newFolder('6');
  const names = async (): Promise<string> => (await snapshotsIn(dataDir)).map((one) => one.snapshotId).join();
  let atQuestion = '';
  const ask = async (): Promise<string> => ((atQuestion = await names()), 'y');
  expect((await runCommand(['restore', '--data-dir', dataDir], { person: { ask } })).code).toBe(0);
  expect(atQuestion).not.toContain('state-');
  expect(await names()).toContain('state-');
  expect((await runCommand(['snapshot', 'verify', '--data-dir', dataDir])).code).toBe(0);
});

test.each([
  ['restore', '--yes'],
  ['snapshot', 'import', '--from', path.join(FIXTURES, '6/exported.snapshot')],
])('%s moves snapshots without a manifest aside, where no start deletes them', async (...args) => {
  const dataDir = newFolder('6');
  rmSync(path.join(dataDir, 'snapshots/MANIFEST'));
  const parts = listing(path.join(dataDir, 'snapshots'));
  const { code, err } = await runCommand([...args, '--data-dir', dataDir]);
  const kept = readdirSync(dataDir).filter((name) => name.startsWith('quarantine-'));
  expect({ code, kept: kept.map((name) => listing(path.join(dataDir, name))) }).toEqual({
    code: 0,
    kept: [parts],
  });
  expect(err).toContain(kept[0]);
});

test('a restore keeps the snapshots of a further shard whose manifest is missing', async () => {
  const dataDir = newFolder('6');
  const folder = path.join(dataDir, 'shards/1/snapshots');
  cpSync(path.join(dataDir, 'snapshots'), folder, { recursive: true });
  rmSync(path.join(folder, 'MANIFEST'));
  const parts = listing(folder);
  const { err } = await restore(dataDir, 'y');
  expect(listing(/was moved to (.*)/.exec(err)![1]!)).toEqual(parts);
});
