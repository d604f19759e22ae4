import { readdir, rm } from 'node:fs/promises';
import type { Exit } from '../../tools/launcher/program';
import { AGENTSTATE, ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';

export interface NodePorts {
  readonly http: number;
  readonly admin: number;
  readonly peer: number;
}

/** Metrics of one node for one group. */
export interface GroupMetrics {
  readonly term: number;
  readonly isLeader: boolean;
  readonly commit: number;
  readonly applied: number;
}

const TAIL_LINES = 40;
const LOOK_TIMEOUT_MS = 1_000;

/** One node of a cluster under test. Its folder and ports outlast its process. */
export class ClusterNode {
  private running: ServerProcess | undefined;
  private paused = false;

  constructor(
    readonly name: string,
    readonly dataDir: string,
    readonly ports: NodePorts,
    private readonly environment: Readonly<Record<string, string>>,
  ) {}

  get url(): string {
    return `http://127.0.0.1:${this.ports.http}`;
  }

  /** Whether the process runs and is not frozen. */
  get isUp(): boolean {
    return this.running?.isRunning === true && !this.paused;
  }

  /** Starts the process without waiting for it to be ready. */
  spawn(environment: Readonly<Record<string, string>> = {}, program = AGENTSTATE): ServerProcess {
    if (this.running?.isRunning === true) throw new Error(`${this.name} is running already`);
    this.paused = false;
    this.running = ServerProcess.spawn({
      command: [program],
      dataDir: this.dataDir,
      environment: { ...this.environment, ...environment },
    });
    return this.running;
  }

  /** Starts the process and waits until it is ready: every group has a leader and this node is up to date. */
  async start(environment: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.spawn(environment).started();
  }

  async kill(): Promise<void> {
    await this.running?.kill();
  }

  async terminate(): Promise<Exit> {
    return this.process.stop();
  }

  get processId(): number {
    return this.process.processId;
  }

  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  /** Resolves when the process ends on its own. */
  async ended(): Promise<Exit> {
    return this.process.exit;
  }

  pause(): void {
    this.paused = true;
    this.process.pause();
  }

  resume(): void {
    this.paused = false;
    this.process.resume();
  }

  /** Deletes all data of the node, like a new disk. */
  async emptyDisk(): Promise<void> {
    for (const entry of await readdir(this.dataDir)) {
      await rm(`${this.dataDir}/${entry}`, { recursive: true, force: true });
    }
  }

  /** Returns the node's metrics for a group; `undefined` while there are none. */
  async group(group = 1): Promise<GroupMetrics | undefined> {
    if (!this.isUp) return undefined;
    const text = await fetch(`${this.url}/metrics`, { signal: AbortSignal.timeout(LOOK_TIMEOUT_MS) })
      .then((response) => response.text())
      .catch(() => '');
    const gauge = (name: string): number => {
      const line = new RegExp(`^${name}\\{group="${group}"\\} (\\S+)$`, 'm').exec(text);
      return line === null ? NaN : Number(line[1]);
    };
    const term = gauge('raft_term');
    if (Number.isNaN(term)) return undefined;
    return {
      term,
      isLeader: gauge('raft_is_leader') === 1,
      commit: gauge('raft_commit_index'),
      applied: gauge('raft_applied_index'),
    };
  }

  /** Resolves when the node has applied this much of the group's log. */
  async reaches(index: number): Promise<void> {
    await until(`${this.name} to apply ${index}`, async () => ((await this.group())?.applied ?? 0) >= index);
  }

  get output(): string {
    return this.running?.output ?? '';
  }

  /** Returns the newest lines of the log, for the message of a failed test. */
  get tail(): string {
    const lines = this.output.split('\n').slice(-TAIL_LINES);
    return [`--- ${this.name} (${this.isUp ? 'running' : 'down or frozen'})`, ...lines].join('\n');
  }

  private get process(): ServerProcess {
    if (this.running === undefined) throw new Error(`${this.name} was never started`);
    return this.running;
  }
}
