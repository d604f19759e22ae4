import { type Exit, Program } from '../launcher/program';
import { AGENTSTATE } from '../launcher/server-process';
import { readableLine } from './log-line';
import { type ClusterNode, environmentOf } from './settings';

/** A node stops within 10 s of SIGTERM; one that doesn't hangs. */
const STOP_LIMIT_MS = 12_000;

/** Prints a line, prefixed with the name of the node if one is given. */
export type Print = (text: string, node?: ClusterNode) => void;

/** The nodes of a cluster on this machine. The user can kill and restart each of them. */
export class Cluster {
  private readonly running = new Map<ClusterNode, Program>();
  private readonly served = new Set<ClusterNode>();
  private stopping = false;
  private readonly resolveAllExited: () => void;
  /** Resolves when no node is running. */
  readonly allExited: Promise<void>;

  constructor(
    private readonly nodes: readonly ClusterNode[],
    private readonly print: Print,
    private readonly natsUrl?: string,
  ) {
    let resolveAllExited = (): void => undefined;
    this.allExited = new Promise((resolve) => (resolveAllExited = resolve));
    this.resolveAllExited = resolveAllExited;
  }

  pidOf(node: ClusterNode): number | undefined {
    return this.running.get(node)?.processId;
  }

  start(node: ClusterNode): void {
    if (this.running.has(node) || this.stopping) return;
    const started = new Program(AGENTSTATE, ['serve'], {
      environment: environmentOf(node, this.nodes, process.env, this.natsUrl),
      deadlineMs: STOP_LIMIT_MS,
      // Ctrl-C reaches only the runner, which then stops every node once.
      isDetached: true,
      onLine: (line) => this.onLine(node, line),
    });
    this.running.set(node, started);
    void started.exit.then((exit) => this.onExit(node, exit));
  }

  /** Kills the node if it is running, otherwise starts it. */
  toggle(node: ClusterNode): void {
    const running = this.running.get(node);
    if (running !== undefined) return void running.kill();
    this.start(node);
    this.print(`restarted, pid ${this.pidOf(node)}`, node);
  }

  /** Stops all nodes cleanly. Idempotent. */
  async stop(): Promise<void> {
    this.stopping = true;
    // `onExit` reports a node that had to be killed.
    await Promise.allSettled([...this.running.values()].map((node) => node.stop()));
  }

  private onLine(node: ClusterNode, line: string): void {
    this.print(readableLine(line), node);
    if (this.served.has(node) || !line.includes('"agentstate is serving"')) return;
    this.served.add(node);
    if (this.served.size === this.nodes.length) this.print('all nodes are serving');
  }

  private onExit(node: ClusterNode, { code, signal }: Exit): void {
    this.running.delete(node);
    const cause = signal === null ? `exited with code ${code}` : `killed by ${signal}`;
    // A node that is still starting has no signal handlers yet, so SIGTERM kills it.
    if (this.stopping && (code === 0 || signal === 'SIGTERM')) this.print('stopped', node);
    else this.print(`${cause}; to restart it, ${this.restartHint(node)}`, node);
    if (this.running.size === 0) this.resolveAllExited();
  }

  private restartHint(node: ClusterNode): string {
    const command = `npm run cluster -- start ${node.name}`;
    const key = process.stdin.isTTY ? `type ${this.nodes.indexOf(node) + 1} and Enter, or ` : '';
    return `${key}run ${command}`;
  }
}
