import { once } from 'node:events';
import { type Effect, RunWorker } from '../run-workers';

/** The clients with a worker: TypeScript's, and the two of Python. Each serves the namespace `t/{name}`. */
export const WORKER_NAMES = ['typescript', 'async', 'sync'] as const;

/** The leases outlast the restart of a node, so no effect has a reason to run twice. */
const LIMITS = { ttlSeconds: 60, maxAttempts: 3 };

/** The worker processes of all tenants: first those of the old release, then those of this one, and last a pool. */
export class Workers {
  private running: RunWorker[];
  private readonly ended: RunWorker[] = [];

  /** Starts the workers of the old release. They keep trying until the nodes are ready. */
  constructor(
    private readonly endpoints: readonly string[],
    private readonly oldSdks: string,
  ) {
    this.running = WORKER_NAMES.map((name) => this.oldWorker(name, `t/${name}`));
  }

  /** Gives another namespace a worker of the old release, for the duration of `work`. */
  async whileServing(ns: string, work: () => Promise<void>): Promise<void> {
    const worker = this.oldWorker('typescript', ns);
    this.running.push(worker);
    await work();
    await this.end(worker);
  }

  async upgrade(): Promise<void> {
    const codes = await Promise.all(this.running.map((worker) => worker.replace('SIGTERM')));
    expect(codes).toEqual(this.running.map(() => 0));
  }

  async replaceWithPool(): Promise<void> {
    await this.stop();
    this.running = [new RunWorker('typescript', { endpoints: this.endpoints, ns: 't/*', ...LIMITS })];
  }

  /** Stops the workers, and returns the effects of all processes so far. */
  async stop(): Promise<readonly Effect[]> {
    await Promise.all(this.running.map((worker) => this.end(worker)));
    return this.ended.flatMap(({ effects }) => effects);
  }

  kill(): void {
    for (const worker of this.running) worker.process.kill('SIGKILL');
  }

  private oldWorker(name: RunWorker['name'], ns: string): RunWorker {
    return new RunWorker(name, { endpoints: this.endpoints, ns, otherSdks: this.oldSdks, ...LIMITS });
  }

  private async end(worker: RunWorker): Promise<void> {
    expect(worker.process.kill('SIGTERM')).toBe(true);
    expect(await once(worker.process, 'close')).toEqual([0, null]);
    this.running = this.running.filter((other) => other !== worker);
    this.ended.push(worker);
  }
}
