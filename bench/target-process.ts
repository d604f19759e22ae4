import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import net from 'node:net';
import { createInterface } from 'node:readline';
import { freePorts } from './cluster/free-ports';

const PROGRAM = path.join(__dirname, '../../bin/agentstate');
const BARE_HANDLER = path.join(__dirname, 'bare-handler.js');
/** The Node flags in the first line of bin/agentstate. The bare handler runs with the same flags. */
const FLAGS = readFileSync(PROGRAM, 'utf8').split('\n', 1)[0]?.match(/--\S+/g) ?? [];

const READY_POLL_MS = 10;

/** Current (`VmRSS`) or peak (`VmHWM`) resident memory of a process in MiB, from `/proc`; `NaN` after it has exited. */
export function memoryMib(processId: number | undefined, which: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${processId}/status`, 'utf8');
  return Number(new RegExp(`^${which}:\\s+(\\d+) kB`, 'm').exec(status)?.[1]) / 1024;
}

/** CPU time of a process in milliseconds: of all its threads, and of its main thread. Linux counts in steps of 10 ms. */
export interface CpuTimes {
  readonly processId: number;
  readonly allMs: number;
  readonly mainMs: number;
}

/** Reads `/proc/<task>/stat`; `undefined` if the task has ended. */
function statOf(task: number | string): { readonly parent: number; readonly cpuMs: number } | undefined {
  try {
    const fields = readFileSync(`/proc/${task}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? [];
    return { parent: Number(fields[1]), cpuMs: (Number(fields[11]) + Number(fields[12])) * 10 };
  } catch {
    return undefined;
  }
}

/** A server process under measurement. */
export class TargetProcess {
  private constructor(
    private readonly child: ChildProcess,
    readonly port: number,
  ) {}

  static bareHandler(): Promise<TargetProcess> {
    return TargetProcess.start(process.execPath, [...FLAGS, BARE_HANDLER], {});
  }

  /** Starts a node and resolves once it is ready, which is later than when it listens. */
  static async server(
    dataDir: string,
    extraEnvironment: NodeJS.ProcessEnv = {},
    program = PROGRAM,
  ): Promise<TargetProcess> {
    const environment = {
      DEV_MODE: 'true',
      HTTP_PORT: '0',
      ADMIN_PORT: '0',
      DATA_DIR: dataDir,
      LOG_LEVEL: 'info',
      SHARDS: '1',
      ...extraEnvironment,
    };
    const server = await TargetProcess.start(program, ['serve'], environment);
    await server.untilOk('/ready');
    return server;
  }

  /** Starts another program that listens on `port`, and resolves once `healthPath` returns 200. */
  static async program(
    command: string,
    args: readonly string[],
    { port, healthPath }: { readonly port: number; readonly healthPath: string },
  ): Promise<TargetProcess> {
    const child = spawn(command, args, { stdio: 'ignore' });
    const program = new TargetProcess(child, port);
    await program.untilOk(healthPath);
    return program;
  }

  /** Starts a program of Node that prints its port like the server. */
  static script(file: string, environment: NodeJS.ProcessEnv): Promise<TargetProcess> {
    return TargetProcess.start(process.execPath, [file], environment);
  }

  /** Starts a program, and resolves once it accepts connections. */
  static async listening(command: string, args: readonly string[], port: number): Promise<TargetProcess> {
    const program = new TargetProcess(spawn(command, args, { stdio: 'ignore' }), port);
    await program.until(() => accepts(port), `port ${port} accepted connections`);
    return program;
  }

  /** Starts Redis with a sync before every response. */
  static async redis(folder: string): Promise<TargetProcess> {
    const [port = 0] = await freePorts(1);
    const options = {
      bind: '127.0.0.1',
      port,
      dir: folder,
      appendonly: 'yes',
      appendfsync: 'always',
      save: '',
    };
    const args = Object.entries(options).flatMap(([option, value]) => [`--${option}`, `${value}`]);
    return TargetProcess.listening('redis-server', args, port);
  }

  private static async start(
    program: string,
    args: readonly string[],
    environment: NodeJS.ProcessEnv,
  ): Promise<TargetProcess> {
    const child = spawn(program, args, {
      env: { PATH: process.env['PATH'], HOME: process.env['HOME'], ...environment },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    for await (const line of createInterface({ input: child.stdout })) {
      if (!line.startsWith('{')) continue;
      const { http_port: port } = JSON.parse(line) as { http_port?: number };
      if (port === undefined) continue;
      // The rest of the output is not needed, but the process would block on an unread pipe.
      child.stdout.resume();
      return new TargetProcess(child, port);
    }
    throw new Error(`${program} exited before it listened`);
  }

  /** Resident memory in MiB. */
  residentMib(): number {
    return memoryMib(this.child.pid, 'VmRSS');
  }

  /** Total CPU time of the process and its children in milliseconds. */
  cpuMs(): number {
    return this.cpuTimes().reduce((sum, { allMs }) => sum + allMs, 0);
  }

  /** One entry for the process, and one for each of its children. */
  cpuTimes(): readonly CpuTimes[] {
    const { pid } = this.child;
    return readdirSync('/proc')
      .map(Number)
      .filter(Number.isInteger)
      .flatMap((processId) => {
        const stat = statOf(processId);
        if (stat === undefined || (processId !== pid && stat.parent !== pid)) return [];
        return { processId, allMs: stat.cpuMs, mainMs: statOf(`${processId}/task/${processId}`)?.cpuMs ?? 0 };
      });
  }

  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (this.ended) return;
    const closed = once(this.child, 'exit');
    this.child.kill(signal);
    await closed;
  }

  private untilOk(path: string): Promise<void> {
    return this.until(() => this.isOk(path), `${path} returned 200`);
  }

  private async until(holds: () => Promise<boolean>, what: string): Promise<void> {
    while (!(await holds())) {
      if (this.ended) throw new Error(`the process exited before ${what}`);
      await new Promise((resolve) => setTimeout(resolve, READY_POLL_MS));
    }
  }

  private async isOk(path: string): Promise<boolean> {
    try {
      return (await fetch(`http://127.0.0.1:${this.port}${path}`)).ok;
    } catch {
      return false;
    }
  }

  private get ended(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = net.connect(port, '127.0.0.1', () => resolve(true));
    socket.on('error', () => resolve(false)).unref();
    socket.once('connect', () => socket.destroy());
  });
}
