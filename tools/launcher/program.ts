import { type ChildProcess, spawn } from 'node:child_process';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

/** Long, because the machine may be busy. Limits a hang; not a performance requirement. */
const START_DEADLINE_MS = 60_000;
const READY_POLL_MS = 10;
/** Each request takes CPU time from the start, so the pause between two grows up to this limit. */
const READY_POLL_MAX_MS = 100;
/** A clean stop takes at most 10 s. */
const STOP_DEADLINE_MS = 10_000;
/** Number of output lines kept for error messages. */
const OUTPUT_LINES = 200;

export interface ProgramOptions {
  /** Added to `PATH` and `HOME`. No other variable is passed on, so that no key or port of the shell has an effect. */
  readonly environment?: NodeJS.ProcessEnv;
  /** Its port on the loopback interface. By default, the field `http_port` of a JSON line that it prints. */
  readonly port?: number;
  /** The program is ready when this path returns 200. By default, when it accepts connections. */
  readonly readyPath?: string;
  /** Limit for the start, and for the stop. */
  readonly deadlineMs?: number | undefined;
  /** Gives the program its own process group, so that Ctrl-C reaches only its parent. */
  readonly isDetached?: boolean;
  readonly onLine?: (line: string) => void;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

const running = new Set<ChildProcess>();

/** Kills all programs that are still running. */
export function killPrograms(): void {
  for (const child of running) child.kill('SIGKILL');
}

/** A child process that listens on a port, such as a node, NATS or etcd. */
export class Program {
  /** Resolves when the process has ended for any reason. */
  readonly exit: Promise<Exit>;
  /** The JSON line in which the program reported its port. */
  protected startLine: Readonly<Record<string, unknown>> | undefined;
  private readonly child: ChildProcess;
  private readonly lines: string[] = [];

  /** Starts the program without waiting for it to be ready. */
  constructor(
    private readonly command: string,
    args: readonly string[],
    private readonly options: ProgramOptions,
  ) {
    const child = spawn(command, args, {
      env: { PATH: process.env['PATH'], HOME: process.env['HOME'], ...options.environment },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: options.isDetached ?? false,
    });
    this.child = child;
    running.add(child);
    child.on('error', (error) => this.take(`failed to start: ${error.message}`));
    this.exit = new Promise((resolve) => {
      child.on('close', (code, signal) => {
        running.delete(child);
        resolve({ code, signal });
      });
    });
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (line) => this.take(line));
  }

  get port(): number {
    const port = this.knownPort;
    if (port === undefined) throw new Error(`${this.command} has not logged its port yet`);
    return port;
  }

  get processId(): number {
    if (this.child.pid === undefined) throw new Error(`${this.command} was never started`);
    return this.child.pid;
  }

  /** The newest lines of the program's output. */
  get output(): string {
    return this.lines.join('\n');
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Resolves when the program is ready. If it ends or takes too long, kills it and rejects with its output. */
  async started(): Promise<this> {
    const deadline = AbortSignal.timeout(this.options.deadlineMs ?? START_DEADLINE_MS);
    let pauseMs = READY_POLL_MS;
    while (this.isRunning && !deadline.aborted) {
      if (await this.isReady(deadline)) return this;
      await delay(pauseMs);
      if (this.knownPort !== undefined) pauseMs = Math.min(1.3 * pauseMs, READY_POLL_MAX_MS);
    }
    const cause = this.isRunning ? 'too slow' : JSON.stringify(await this.exit);
    await this.kill();
    throw new Error(`${this.command} did not start (${cause}):\n${this.output}`);
  }

  /** Kills the process, like a power cut: nothing is flushed. */
  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.exit;
  }

  /** Freezes the process, like a stalled machine. */
  pause(): void {
    this.child.kill('SIGSTOP');
  }

  resume(): void {
    this.child.kill('SIGCONT');
  }

  /** Stops the program cleanly. If that takes too long, kills it and rejects. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Exit> {
    const deadlineMs = this.options.deadlineMs ?? STOP_DEADLINE_MS;
    let isLate = false;
    const timer = setTimeout(() => (isLate = this.child.kill('SIGKILL')), deadlineMs);
    this.child.kill(signal);
    const exit = await this.exit;
    clearTimeout(timer);
    if (!isLate) return exit;
    throw new Error(`${this.command} did not stop within ${deadlineMs} ms of ${signal}:\n${this.output}`);
  }

  private get knownPort(): number | undefined {
    return this.options.port ?? (this.startLine?.['http_port'] as number | undefined);
  }

  private async isReady(signal: AbortSignal): Promise<boolean> {
    const { readyPath } = this.options;
    if (this.knownPort === undefined) return false;
    if (readyPath === undefined) return acceptsConnections(this.port);
    return fetch(`http://127.0.0.1:${this.port}${readyPath}`, { signal }).then(
      (response) => response.ok,
      () => false,
    );
  }

  private take(line: string): void {
    this.lines.push(line);
    if (this.lines.length > OUTPUT_LINES) this.lines.shift();
    this.options.onLine?.(line);
    if (this.startLine === undefined && /^\{.*"http_port":\d.*\}$/.test(line))
      this.startLine = JSON.parse(line) as Record<string, unknown>;
  }
}

function acceptsConnections(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });
}
