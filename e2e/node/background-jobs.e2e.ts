/** Goal: an operator sees work that fails, and its end. Method: a node with two shards, whose backup target is a file. */
import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';

const ROOT = path.join(__dirname, '../..');

test('a failing backup shows in the list, the command and the metric, until it works', async () => {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-jobs-'));
  const target = path.join(folder, 'target');
  await writeFile(target, '');
  const environment = { BACKUP_TARGETS: `local=${target}`, BACKUP_INTERVAL: '1', SHARDS: '2' };
  const server = await ServerProcess.start({ dataDir: path.join(folder, 'data'), environment });
  const failing = async () => {
    const jobs = (await (await fetch(`${server.url}/admin/jobs`)).json()) as { state: string }[];
    return jobs.filter(({ state }) => state === 'failing');
  };
  const metrics = async () => (await fetch(`${server.adminUrl}/metrics`)).text();
  try {
    const jobs = await until('a failure in each shard', async () => {
      const found = await failing();
      return found.length === 2 && found;
    });
    const error = expect.stringContaining(target) as string;
    const backup = {
      name: 'backup',
      key: null,
      state: 'failing',
      reason: null,
      progress: null,
      last_error: error,
    };
    expect(jobs).toEqual([backup, backup]);
    expect(await metrics()).toContain('background_jobs{name="backup",state="failing"} 2');
    const command = [path.join(ROOT, 'bin/agentstate'), 'cluster', 'jobs', '--endpoint', server.url];
    expect(execFileSync(process.execPath, command, { encoding: 'utf8' })).toMatch(/^backup +- +failing/m);

    await rm(target);
    await mkdir(target);
    await until('the end of the failure', async () => (await failing()).length === 0);
    expect(await metrics()).not.toContain('state="failing"');
  } finally {
    await server.stop();
    await rm(folder, { recursive: true });
  }
});

test('the manual lists the names of all jobs', async () => {
  const search = [
    '-rhA8',
    '--include=*.ts',
    '--exclude=*.spec.ts',
    '-E',
    'jobs\\.add(<\\w+>)?\\(\\{|: Job = \\{',
    'libs',
    'apps/server',
  ];
  const declarations = execFileSync('grep', search, { cwd: ROOT, encoding: 'utf8' });
  const names = Array.from(declarations.matchAll(/\bname: '(\w+)'/g), ([, name]) => name);
  const manual = await readFile(path.join(ROOT, 'docs/operations/background-jobs.md'), 'utf8');
  const firstCells = manual.slice(manual.indexOf('## Names')).match(/^\| `[^|]+/gm) ?? [];
  expect(names.length).toBeGreaterThan(30);
  expect(firstCells.join().match(/\w+/g)?.sort()).toEqual(names.sort());
});
