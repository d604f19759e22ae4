import { readFileSync } from 'node:fs';
import path from 'node:path';
import { groupId } from '#contracts';
import { openArchive } from '#snapshots';
import { nodeDisk } from '#wal';
import { runCommand } from '../../test/scripted-node';
import { newFolder } from '../../test/stored-folders';

// Goal: no command takes an incomplete snapshot for a complete one. Method: a real data folder that has lost a part.

const GAPS = 'it lacks group 1';

let dataDir: string;
let snapshotId: string;
beforeEach(async () => {
  dataDir = newFolder('6');
  const archive = await openArchive({ dir: path.join(dataDir, 'snapshots'), disk: nodeDisk });
  snapshotId = archive.records()[0]!.snapshotId;
  await archive.giveUp(snapshotId, groupId(1));
});

const run = (command: string, ...args: string[]): ReturnType<typeof runCommand> =>
  runCommand([...command.split(' '), '--data-dir', dataDir, '--snapshot-id', snapshotId, ...args]);

const mentioning = (text: string): string => expect.stringContaining(text) as string;

test('list and verify name the group', async () => {
  expect((await runCommand(['snapshot', 'list', '--data-dir', dataDir])).out).toContain(
    `INCOMPLETE: ${GAPS}`,
  );
  expect(await run('snapshot verify')).toMatchObject({ code: 1, out: mentioning(GAPS) });
});

test('an export needs consent, has a version that earlier releases refuse, and stays incomplete', async () => {
  const file = path.join(newFolder(), 'file');
  expect(await run('snapshot export', '--to', file)).toMatchObject({ code: 1, err: mentioning(GAPS) });
  expect((await run('snapshot export', '--to', file, '--allow-incomplete')).code).toBe(0);
  expect(readFileSync(file, 'latin1')).toContain('agentstate-snapshots 3 ');
  const imported = await runCommand(['snapshot', 'import', '--data-dir', newFolder(), '--from', file]);
  expect(imported).toMatchObject({ code: 0, err: mentioning(GAPS) });
});

test('a restore needs consent, and names the group that it has lost', async () => {
  expect(await run('restore')).toMatchObject({ code: 1, err: mentioning(GAPS) });
  expect(await run('restore', '--allow-incomplete')).toMatchObject({
    code: 0,
    out: mentioning('group 1 was unavailable and is missing'),
  });
});
