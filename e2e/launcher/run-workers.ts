import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { createInterface } from 'node:readline';

const SDKS = path.join(__dirname, '../../sdks');
const PYTHON = path.join(SDKS, 'python/client/.venv/bin/python');

/** A call of a function of `once`. */
export interface Effect {
  readonly run: string;
  readonly name: string;
  readonly key: string;
}

interface Options {
  readonly endpoints: readonly string[];
  readonly ns: string;
  readonly ttlSeconds: number;
  readonly maxAttempts: number;
  readonly agent?: string;
  readonly slots?: number;
  readonly suspendAfterSeconds?: number;
  /** The SDKs of another release. Its processes and those of this checkout take turns. */
  readonly otherSdks?: string;
}

/** A process with the scripted worker of sdks/runs. `async` and `sync` are the two clients of Python. */
export class RunWorker {
  readonly effects: Effect[] = [];
  process: ChildProcess;
  private starts = 0;

  constructor(
    readonly name: 'typescript' | 'async' | 'sync',
    private readonly options: Options,
  ) {
    if (name !== 'typescript') execFileSync('bash', [path.join(SDKS, 'python/client/check.sh'), 'install']);
    this.process = this.spawn();
  }

  /** Ends the process, and starts a new one. Returns the exit code. */
  async replace(signal: 'SIGTERM' | 'SIGKILL'): Promise<unknown> {
    this.process.kill(signal);
    const [code] = (await once(this.process, 'close')) as unknown[];
    this.process = this.spawn();
    return code;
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
        PYTHONPATH: path.join(sdks, 'python/client/src'),
      },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    createInterface(child.stdout).on('line', (line) => this.effects.push(JSON.parse(line) as Effect));
    return child;
  }
}
