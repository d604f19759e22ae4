import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { ServerProcess } from '../tools/launcher/server-process';
import { cell, markdownTable } from './markdown-table';

interface Settings {
  readonly rounds: number;
  readonly print: (line: string) => void;
}

/** The output of bench/runs.py. A list has the figure of a new node, and that of a node with old runs. */
interface RunFigures {
  readonly first_event_ms: readonly number[];
  readonly runs_per_second: readonly number[];
  readonly takeover_seconds: number;
  readonly idle_requests: number;
  readonly token_delay_ms: number;
}

/** Compares the Python checkpointer with the official ones. */
export function langgraphBench(settings: Settings): Promise<void> {
  const packages = [
    '../client',
    '.',
    '--requirement=tests/requirements.txt',
    'langgraph-checkpoint-sqlite==3.1.2',
  ];
  return pythonBench(
    settings,
    'langgraph',
    packages,
    (url, data) => ['bench/savers.py', url, data],
    settings.print,
  );
}

/** Measures runs with the Python SDK. `objects` is the number of finished runs, and of waiting ones. */
export function pythonRunsBench(
  settings: Settings & { readonly seconds: number; readonly objects: number },
): Promise<void> {
  const { rounds, seconds, objects, print } = settings;
  const commandOf = (url: string): string[] => [
    'bench/runs.py',
    url,
    `${objects}`,
    `${rounds}`,
    `${seconds}`,
  ];
  const report = (output: string): void => {
    const figures = JSON.parse(output) as RunFigures;
    print(
      markdownTable([
        ['measured', 'new node', `with ${cell(objects)} finished and ${cell(objects)} waiting runs`],
        ['`send` to the first event, ms', ...figures.first_event_ms.map((ms) => cell(ms))],
        ['runs per second', ...figures.runs_per_second.map((rate) => cell(rate))],
        ['kill to the next worker, s', cell(figures.takeover_seconds, 1)],
        ['requests of an idle worker in 5 s', cell(figures.idle_requests)],
        ["500 runs with 20 tokens a second each: p95 of a token's delay, ms", cell(figures.token_delay_ms)],
      ]),
    );
  };
  // The program runs all rounds on the same nodes.
  return pythonBench({ rounds: 1, print }, 'client', ['.'], commandOf, report);
}

/** Installs packages, and runs a benchmark of a folder in sdks/python with a new node in each round. */
async function pythonBench(
  settings: Settings,
  sdk: string,
  packages: readonly string[],
  commandOf: (url: string, dataFolder: string) => readonly string[],
  report: (output: string) => void,
): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), `agentstate-${sdk}-`));
  const python = path.join(folder, 'bin/python');
  const data = path.join(folder, 'data');
  const run = async (program: string, ...args: string[]): Promise<string> => {
    const child = spawn(program, args, {
      cwd: path.join(__dirname, '../../sdks/python', sdk),
      env: { ...process.env, PYTHONPATH: '../testkit' },
      // Warnings, such as those of an overloaded worker, explain the figures.
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const [output] = await Promise.all([text(child.stdout), once(child, 'close')]);
    if (child.exitCode !== 0) throw new Error(`${[program, ...args].join(' ')} has failed`);
    return output;
  };
  try {
    settings.print('installing the Python packages');
    await run('python3', '-m', 'venv', folder);
    await run(python, '-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', ...packages);
    for (let round = 0; round < settings.rounds; round++) {
      const node = await ServerProcess.start({ dataDir: path.join(data, 'node') });
      const measured = run(python, ...commandOf(`http://127.0.0.1:${node.port}`, data));
      report(await measured.finally(() => node.kill()));
      await rm(data, { recursive: true });
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
