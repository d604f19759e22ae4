import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

const SDKS = path.join(__dirname, '../../sdks');
const PYTHON = path.join(SDKS, 'python/client/.venv/bin/python');

const installPython = (): unknown =>
  execFileSync('bash', [path.join(SDKS, 'python/client/check.sh'), 'install']);

/** Runs a Python program of sdks/runs with the client of this checkout, and returns its output. */
export function runPython(file: string, input: string): string {
  installPython();
  return execFileSync(PYTHON, [path.join(SDKS, 'runs', file)], {
    input,
    encoding: 'utf8',
    maxBuffer: Infinity,
    env: { ...process.env, PYTHONPATH: path.join(SDKS, 'python/client/src') },
  });
}

/** A call of a function of `once`. */
export interface Effect {
  readonly run: string;
  readonly name: string;
  readonly key: string;
}

/** A function has raised an error, a script has caught it, or `onError` has got it. */
export interface Sighting {
  /** The message, which is unique: `{name} is down ({process id}.{number of the call})`. */
  readonly error: string;
  readonly as: 'raised' | 'caught' | 'reported';
}

interface Options {
  readonly endpoints: readonly string[];
  readonly ns: string;
  readonly ttlSeconds: number;
  readonly maxAttempts: number;
  readonly agent?: string;
  readonly slots?: number;
  readonly suspendAfterSeconds?: number;
  readonly version?: string;
  /** The SDKs of another release. Its processes and those of this checkout take turns. */
  readonly otherSdks?: string;
}

/** A process with the scripted worker of sdks/runs. `async` and `sync` are the two clients of Python. */
export class RunWorker {
  readonly effects: Effect[] = [];
  readonly sightings: Sighting[] = [];
  process: ChildProcess;
  private starts = 0;

  constructor(
    readonly name: 'typescript' | 'async' | 'sync',
    private readonly options: Options,
  ) {
    if (name !== 'typescript') installPython();
    this.process = this.spawn();
  }

  /** Ends the process, and starts a new one. Returns the exit code. */
  async replace(signal: 'SIGTERM' | 'SIGKILL'): Promise<unknown> {
    this.process.kill(signal);
    const [code] = (await once(this.process, 'close')) as unknown[];
    this.process = this.spawn();
    return code;
  }

  /** Replaces the process whenever it has logged the next number of effects, until the work is over. */
  async replaceDuring<Result>(
    work: Promise<Result>,
    signal: 'SIGTERM' | 'SIGKILL',
    effectCounts: readonly number[],
  ): Promise<Result> {
    let isOver = false;
    const end = (): unknown => (isOver = true);
    work.then(end, end);
    for (const effectCount of effectCounts) {
      const total = this.effects.length + effectCount;
      while (!isOver && this.effects.length < total) await delay(1);
      if (!isOver) await this.replace(signal);
    }
    return work;
  }

  private spawn(): ChildProcess {
    const {
      endpoints,
      ns,
      ttlSeconds,
      maxAttempts,
      agent,
      slots = 3,
      suspendAfterSeconds = '',
      version,
      otherSdks = SDKS,
    } = this.options;
    const sdks = this.starts++ % 2 === 0 ? otherSdks : SDKS;
    const [program, file] =
      this.name === 'typescript' ? [process.execPath, 'worker.mjs'] : [PYTHON, 'worker.py'];
    const args = [
      path.join(sdks, 'runs', file),
      endpoints.join(),
      ns,
      this.name,
      `${ttlSeconds}`,
      `${maxAttempts}`,
      ...(agent === undefined ? [] : [agent]),
    ];
    const child = spawn(program, args, {
      env: {
        ...process.env,
        SLOTS: `${slots}`,
        AGENTSTATE_SUSPEND_AFTER_SECONDS: `${suspendAfterSeconds}`,
        AGENTSTATE_WORKER_VERSION: version,
        PYTHONPATH: path.join(sdks, 'python/client/src'),
      },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    createInterface(child.stdout).on('line', (line) => {
      const logged = JSON.parse(line) as Effect | Sighting;
      if ('error' in logged) this.sightings.push(logged);
      else this.effects.push(logged);
    });
    return child;
  }
}
