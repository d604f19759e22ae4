import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { IdentityFile, lockFolder } from '#storage';
import { runCommand } from '../../test/scripted-node';
import { FIXTURES, listing, newFolder } from '../../test/stored-folders';

// Goal: the command names the release of any data folder without changing it. Method: real folders of every release.

const GUIDE = readFileSync(path.join(__dirname, '../../../../docs/operations/upgrade.md'), 'utf8');
const FIRST = { release: '0.1.0 (commit db08f05b or earlier)', section: 'From db08f05b (format 1)' };
const EXPECTED: Record<string, { readonly release: string; readonly section: string | null }> = {
  0.1: FIRST,
  0.2: FIRST,
  1: FIRST,
  2: { release: '0.1.0 (commit 2e82a0d9)', section: 'From 2e82a0d9 (format 2)' },
  3: { release: '0.1.0 (a build such as commit 8f3bd105)', section: 'From 8f3bd105 (format 3)' },
  4: { release: '0.1.0 (commit 902c2d48)', section: 'From 902c2d48 (format 4)' },
  5: { release: '0.2.0', section: 'From 0.2.0 (format 5)' },
  6: { release: '0.3.0', section: 'From 0.3.0 (format 6)' },
  7: { release: '0.4.0', section: 'From 0.4.0 (format 7)' },
  8: { release: '0.5.0', section: null },
};

const release = (dataDir: string, ...more: string[]): ReturnType<typeof runCommand> =>
  runCommand(['admin', 'release', '--data-dir', dataDir, ...more]);
const reportOf = async (dataDir: string): Promise<unknown> =>
  JSON.parse((await release(dataDir, '--output', 'json')).out);

function edit(dataDir: string, from: string, to: string): void {
  const file = path.join(dataDir, 'node.json');
  writeFileSync(file, readFileSync(file, 'utf8').replace(from, to));
}

test.each(readdirSync(FIXTURES))('the folder of data format %s', async (fixture) => {
  const dataDir = newFolder(fixture);
  const before = listing(dataDir);
  const { release: name, section } = EXPECTED[fixture]!;
  expect(await reportOf(dataDir)).toEqual({ release: name, section });
  const { out } = await release(dataDir);
  expect(out).toContain(`release ${name}\n`);
  expect(out).toContain(section === null ? 'no steps' : `"${section}"`);
  if (section !== null) expect(GUIDE).toContain(`\n### ${section}\n`);
  expect(listing(dataDir)).toEqual(before);
});

test('the format that this build writes has a release, and only this one has no section', async () => {
  const [earlier, dataDir] = [newFolder('5'), newFolder()];
  await new IdentityFile(dataDir).save((await new IdentityFile(earlier).load())!);
  const [latest, ...others] = Object.values(EXPECTED).filter(({ section }) => section === null);
  expect([await reportOf(dataDir), others]).toEqual([latest, []]);
});

test('2e82a0d9 is also recognized with several home groups', async () => {
  const dataDir = newFolder('2');
  edit(dataDir, '"format": 2', '"format": 3');
  expect(await reportOf(dataDir)).toEqual(EXPECTED[2]);
});

test('a folder that a node has locked', async () => {
  const dataDir = newFolder('6');
  const lock = await lockFolder(dataDir);
  expect(await reportOf(dataDir).finally(() => lock.release())).toEqual(EXPECTED[6]);
});

test.each<[string, (dataDir: string) => string | void]>([
  ['does not exist', (dataDir) => path.join(dataDir, 'missing')],
  ['contains no node data', () => newFolder()],
  ['contains no node data', (dataDir) => path.join(dataDir, 'node.json')],
  ['node.json is missing', (dataDir) => rmSync(path.join(dataDir, 'node.json'))],
  ['was interrupted', (dataDir) => writeFileSync(path.join(dataDir, 'restore.json'), '')],
  ['checksum mismatch', (dataDir) => edit(dataDir, 'node-1', 'node-2')],
  ['invalid content', (dataDir) => edit(dataDir, '{', '')],
  ['invalid content', (dataDir) => edit(dataDir, '"format": 7', '"format": 0')],
  ['by a release later than 0.5.0', (dataDir) => edit(dataDir, '"format": 7', '"format": 99')],
])('error %#: %s', async (message, prepare) => {
  const dataDir = newFolder('6');
  const given = prepare(dataDir) ?? dataDir;
  const before = listing(dataDir);
  expect(await release(given)).toEqual({ code: 1, out: '', err: expect.stringContaining(message) as string });
  expect(listing(dataDir)).toEqual(before);
});
