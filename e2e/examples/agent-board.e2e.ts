import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { Scratch } from '../../tools/launcher/scratch';
import { Client } from '../launcher/client';
import { Watcher } from '../launcher/watcher';

const EXAMPLE = path.join(__dirname, '../../examples/agent-board/main.mjs');
const FILES = 30;

/** Goal: the example works as its README describes. Method: run it, then read the whole history of its board. */
describe('the agent board', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('every task is claimed once and completed once by its claimant', async () => {
    const server = await scratch.start({ dataDir: await scratch.folder() });
    const folder = await scratch.folder();
    await mkdir(path.join(folder, 'inner'));
    for (let file = 0; file < FILES; file++) {
      const text = `# File ${file}\n\n${'agent state '.repeat(file + 1)}\n`;
      await writeFile(path.join(folder, file % 2 === 0 ? 'inner' : '.', `text-${file}.md`), text);
    }
    const namespace = 'agent://board';
    const args = ['--url', server.url, '--namespace', namespace, '--folder', folder, '--workers', '4'];
    const { stdout } = await promisify(execFile)(process.execPath, [EXAMPLE, ...args], { timeout: 60_000 });
    expect(stdout).toContain(`${FILES} tasks done`);

    const history = scratch.keep(new Watcher(new Client(server.url, namespace), '?from_commit=1'));
    await history.until('the whole history', () => history.changes.length >= FILES * 5);
    const steps = new Map<string, string[]>();
    for (const { id = '', object } of history.changes) {
      const { progress, worker = 'nobody', words } = object?.body as Record<string, unknown>;
      steps.set(id, [
        ...(steps.get(id) ?? []),
        `${String(progress)} ${String(worker)} ${words === undefined ? '' : 'counted'}`,
      ]);
    }
    expect(steps.size).toBe(FILES);
    for (const [first, claimed, begun = '', half, done, ...more] of steps.values()) {
      const worker = begun.split(' ')[1];
      expect([first, claimed, begun, half, done]).toEqual([
        '0 nobody ',
        '0 nobody ',
        `0 ${worker} `,
        `0.5 ${worker} `,
        `1 ${worker} counted`,
      ]);
      expect(more).toEqual([]);
    }
  });

  test('no task is lost or done twice when workers are killed', async () => {
    const server = await scratch.start({ dataDir: await scratch.folder() });
    const folder = await scratch.folder();
    for (let file = 0; file < FILES; file++)
      await writeFile(
        path.join(folder, `text-${file}.md`),
        `# File ${file}\n\n${'agent state '.repeat(200)}\n`,
      );
    const namespace = 'agent://killed';
    const shared = ['--url', server.url, '--namespace', namespace];
    const workers = new Set<ChildProcess>();
    const startWorker = (number: number): void => {
      const worker = spawn(process.execPath, [EXAMPLE, ...shared, '--worker', `worker-${number}`], {
        stdio: 'ignore',
      });
      workers.add(worker);
      worker.on('exit', () => workers.delete(worker));
    };
    let started = 0;
    let killed = 0;
    while (started < 3) startWorker(++started);
    const history = scratch.keep(new Watcher(new Client(server.url, namespace), '?from_commit=1'));
    let steps = 0;
    // Kills a worker in the middle of its work each time the board has made some progress.
    const killer = setInterval(() => {
      const [worker] = workers;
      if (history.changes.length < steps + 8 || killed >= 6 || worker === undefined) return;
      steps = history.changes.length;
      worker.kill('SIGKILL');
      killed++;
      startWorker(++started);
    }, 5);
    try {
      const args = [...shared, '--folder', folder, '--workers', '0'];
      const { stdout } = await promisify(execFile)(process.execPath, [EXAMPLE, ...args], { timeout: 90_000 });
      expect(stdout).toContain(`${FILES} tasks done`);
    } finally {
      clearInterval(killer);
      for (const worker of workers) worker.kill('SIGKILL');
    }
    expect(killed).toBeGreaterThan(0);
    const done = history.changes.filter(
      ({ object }) => (object?.body as { words?: number }).words !== undefined,
    );
    expect(done).toHaveLength(FILES);
    expect(new Set(done.map(({ id }) => id)).size).toBe(FILES);
  }, 120_000);
});
