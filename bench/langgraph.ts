import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { ServerProcess } from '../tools/launcher/server-process';

const ADAPTER = path.join(__dirname, '../../sdks/python/langgraph');
const PACKAGES = [
  '../client',
  '.',
  '--requirement=tests/requirements.txt',
  'langgraph-checkpoint-sqlite==3.1.2',
];

/** Installs the Python checkpointer and the official ones, and runs their benchmark with a new node in each round. */
export async function langgraphBench(settings: {
  readonly rounds: number;
  readonly print: (line: string) => void;
}): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-langgraph-'));
  const python = path.join(folder, 'bin/python');
  const data = path.join(folder, 'data');
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, args, {
      cwd: ADAPTER,
      env: { ...process.env, PYTHONPATH: '../testkit' },
    });
  try {
    settings.print('installing LangGraph and its checkpointers');
    await run('python3', '-m', 'venv', folder);
    await run(python, '-m', 'pip', 'install', '--quiet', ...PACKAGES);
    for (let round = 0; round < settings.rounds; round++) {
      const node = await ServerProcess.start({ dataDir: path.join(data, 'node') });
      const measured = run(python, 'bench/savers.py', `http://127.0.0.1:${node.port}`, data);
      settings.print((await measured.finally(() => node.kill())).stdout);
      await rm(data, { recursive: true });
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
