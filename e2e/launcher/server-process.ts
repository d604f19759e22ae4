import { type ChildProcess, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

const PROGRAM = path.join(__dirname, '../../bin/agentstate');
/** Long, because the machine may be busy. Limits a hang; not a performance requirement. */
const START_DEADLINE_MS = 60_000;
const READY_POLL_MS = 20;
/** A clean stop takes at most 10 s. */
const STOP_DEADLINE_MS = 10_000;
/** Number of output lines kept for the message of a failed test. */
const OUTPUT_LINES = 200;

const STARTED = new Set<ChildProcess>();

// A test that times out does not run its own cleanup.
afterAll(() => {
  for (const child of STARTED) child.kill('SIGKILL');
});

export interface ServerOptions {
  readonly dataDir: string;
  /** Overrides the defaults: a node in dev mode on free ports. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Program and arguments before `serve`; by default `bin/agentstate`. */
  readonly command?: readonly [string, ...string[]];
  /** Limit for each step of the start, and for the stop. */
  readonly deadlineMs?: number;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** A real `agentstate serve` process that a test can stop in different ways. */
export class ServerProcess {
  private readonly lines: string[] = [];
  /** Resolves when the process has ended for any reason. */
  readonly exit: Promise<Exit>;
  private ports: { readonly http: number; readonly admin: number } | undefined;

  private constructor(
    private readonly child: ChildProcess,
    private readonly deadlineMs: number | undefined,
  ) {
    this.exit = new Promise((resolve) => child.on('close', (code, signal) => resolve({ code, signal })));
    for (const stream of [child.stdout, child.stderr]) {
      if (stream === null) throw new Error('the output of the server must be piped');
      createInterface({ input: stream }).on('line', (line) => this.take(line));
    }
  }

  /** Starts a server and resolves once it has logged its ports and is ready. */
  static async start(options: ServerOptions): Promise<ServerProcess> {
    const server = ServerProcess.spawn(options);
    await server.started();
    return server;
  }

  /** Returns the resident memory as reported by Linux. */
  residentMib(): number {
    const status = readFileSync(`/proc/${this.processId}/status`, 'utf8');
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1]) / 1024;
  }

  /** Starts the program without waiting. A node of a cluster may need others to become ready, or fail to start. */
  static spawn(options: ServerOptions): ServerProcess {
    const [program, ...before] = options.command ?? [PROGRAM];
    const child = spawn(program, [...before, 'serve'], {
      // Passes only the necessary variables, so that no key or port of the caller's shell affects a test.
      env: {
        PATH: process.env['PATH'],
        HOME: process.env['HOME'],
        DEV_MODE: 'true',
        HTTP_PORT: '0',
        ADMIN_PORT: '0',
        SHARDS: '1',
        DATA_DIR: options.dataDir,
        ...options.environment,
      },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    STARTED.add(child);
    child.once('close', () => STARTED.delete(child));
    return new ServerProcess(child, options.deadlineMs);
  }

  get httpPort(): number {
    return this.listening().http;
  }

  get url(): string {
    return `http://127.0.0.1:${this.listening().http}`;
  }

  get adminUrl(): string {
    return `http://127.0.0.1:${this.listening().admin}`;
  }

  get processId(): number {
    if (this.child.pid === undefined) throw new Error('the server was never started');
    return this.child.pid;
  }

  /** The newest lines of the server's log. */
  get output(): string {
    return this.lines.join('\n');
  }

  /** Kills the process, like a power cut: nothing is flushed. */
  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await this.exit;
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** Freezes the process, like a stalled machine. */
  pause(): void {
    this.child.kill('SIGSTOP');
  }

  resume(): void {
    this.child.kill('SIGCONT');
  }

  /** Stops the server cleanly. If that takes too long, kills it and throws. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Exit> {
    this.child.kill(signal);
    const deadlineMs = this.deadlineMs ?? STOP_DEADLINE_MS;
    const exit = await within(deadlineMs, this.exit);
    if (exit !== undefined) return exit;
    await this.kill();
    throw new Error(`the server did not stop within ${deadlineMs} ms of ${signal}:\n${this.output}`);
  }

  /** Resolves when the server is ready. If it ends or takes too long, kills it and rejects with its log. */
  async started(): Promise<void> {
    const listening = new Promise<'listening'>((resolve) => {
      this.child.on('listening-line', () => resolve('listening'));
    });
    const deadlineMs = this.deadlineMs ?? START_DEADLINE_MS;
    const first = await within(deadlineMs, Promise.race([listening, this.exit]));
    if (first === 'listening' && (await within(deadlineMs, this.ready())) === true) return;
    await this.kill();
    throw new Error(`the server did not start (${JSON.stringify(first ?? 'too slow')}):\n${this.output}`);
  }

  /** Waits until the node is ready. It returns 503 while its groups have no leader. */
  private async ready(): Promise<boolean> {
    while (this.isRunning) {
      const status = await fetch(`${this.url}/ready`).then(
        (response) => response.status,
        () => undefined,
      );
      if (status === 200) return true;
      await delay(READY_POLL_MS);
    }
    return false;
  }

  private take(line: string): void {
    this.lines.push(line);
    if (this.lines.length > OUTPUT_LINES) this.lines.shift();
    if (this.ports !== undefined) return;
    this.ports = portsOf(line);
    if (this.ports !== undefined) this.child.emit('listening-line');
  }

  private listening(): { readonly http: number; readonly admin: number } {
    if (this.ports === undefined) throw new Error('the server has not logged its ports yet');
    return this.ports;
  }
}

/** Reads both ports from the start line of the log. */
function portsOf(line: string): { readonly http: number; readonly admin: number } | undefined {
  if (!line.startsWith('{')) return undefined;
  const { http_port: http, admin_port: admin } = JSON.parse(line) as Record<string, unknown>;
  return typeof http === 'number' && typeof admin === 'number' ? { http, admin } : undefined;
}

/** Returns `undefined` when the deadline passes first. */
async function within<Value>(deadlineMs: number, value: Promise<Value>): Promise<Value | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), deadlineMs);
  });
  const first = await Promise.race([value, late]);
  clearTimeout(timer);
  return first;
}
