import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { ServerProcess } from '../tools/launcher/server-process';

interface Settings {
  readonly rounds: number;
  readonly print: (line: string) => void;
}

/** Compares the Python checkpointer with the official ones. */
export function langgraphBench(settings: Settings): Promise<void> {
  const packages = [
    '../client',
    '.',
    '--requirement=tests/requirements.txt',
    'langgraph-checkpoint-sqlite==3.1.2',
  ];
  return pythonBench(settings, 'langgraph', packages, (url, data) => ['bench/savers.py', url, data]);
}

/** Compares runs with DBOS. `objects` is the number of finished runs, and of waiting ones. */
export function runsBench(settings: Settings & { readonly objects: number }): Promise<void> {
  return pythonBench(settings, 'client', ['.', 'dbos==3.4.0'], (url) => [
    'bench/runs.py',
    url,
    `${settings.objects}`,
  ]);
}

/** Installs packages, and runs a benchmark of a folder in sdks/python with a new node in each round. */
async function pythonBench(
  settings: Settings,
  sdk: string,
  packages: readonly string[],
  commandOf: (url: string, dataFolder: string) => readonly string[],
): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), `agentstate-${sdk}-`));
  const python = path.join(folder, 'bin/python');
  const data = path.join(folder, 'data');
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, {
      cwd: path.join(__dirname, '../../sdks/python', sdk),
      env: { ...process.env, PYTHONPATH: '../testkit' },
    });
  try {
    settings.print('installing the Python packages');
    await run('python3', '-m', 'venv', folder);
    await run(python, '-m', 'pip', 'install', '--quiet', ...packages);
    for (let round = 0; round < settings.rounds; round++) {
      const node = await ServerProcess.start({ dataDir: path.join(data, 'node') });
      const measured = run(python, ...commandOf(`http://127.0.0.1:${node.port}`, data));
      settings.print((await measured.finally(() => node.kill())).stdout);
      await rm(data, { recursive: true });
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
