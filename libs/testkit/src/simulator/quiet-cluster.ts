import type { WriteCommand } from '#contracts';
import { DEFAULT_GROUP, type ReplicaStatus } from '#replication';
import type { SimHost } from './sim-host';
import { Simulation, type SimulationOptions } from './simulation';

const PATIENCE_MS = 60_000;

/** The parts of a simulation that step-by-step tests use. */
interface Driven {
  readonly hosts: ReadonlyMap<number, SimHost>;
  readonly scheduler: { readonly nowMs: number; after(ms: number, what: string, task: () => void): void };
  readonly quality: { minDelayMs: number; maxDelayMs: number };
  readonly network: Simulation['network'];
  readonly bus: Simulation['bus'];
  readonly clients: object;
  readonly faults: { end(): void };
  readonly membership: {
    isSound: () => boolean;
    grow(): void;
    lose(host: SimHost): void;
    startShards(): void;
  };
  step(): Promise<unknown>;
}

/** A simulated cluster without faults or clients. A test creates the situation that it needs. */
export class QuietCluster {
  readonly world: Simulation;
  readonly run: Driven;

  constructor(
    seed: number,
    tuning?: SimulationOptions['tuning'],
    shards?: number,
    layout: Pick<SimulationOptions, 'regional' | 'distant' | 'traits' | 'forgets'> = {},
  ) {
    this.world = new Simulation({
      seed,
      steps: 1,
      regional: false,
      pauses: false,
      sharded: shards !== undefined,
      shards,
      tuning,
      ...layout,
    });
    this.run = this.world as unknown as Driven;
    Object.assign(this.run.clients, { elected: () => undefined, resumed: () => undefined });
    for (const host of this.run.hosts.values()) host.boot();
    if (shards !== undefined) this.run.membership.startShards();
  }

  /** Runs the simulation until a condition is true; fails after a minute of simulated time. */
  async until(what: string, holds: () => boolean): Promise<void> {
    const endMs = this.run.scheduler.nowMs + PATIENCE_MS;
    while (!holds()) {
      if (this.run.scheduler.nowMs > endMs) throw new Error(`no ${what} within a minute of simulated time`);
      await this.run.step();
    }
  }

  async response<Value>(request: Promise<Value>): Promise<Value> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    request.then(done, done);
    await this.until('response', () => isDone);
    return request;
  }

  get up(): readonly SimHost[] {
    return [...this.run.hosts.values()].filter(({ isUp }) => isUp);
  }

  status(host: SimHost): ReplicaStatus | undefined {
    return host.statuses().find(({ group }) => group === DEFAULT_GROUP);
  }

  /** The leader with the newest term, among the nodes that report to be leaders. */
  get leader(): SimHost | undefined {
    const leaders = this.up.filter((host) => this.status(host)?.role === 'leader');
    const term = (host: SimHost): number => this.status(host)?.term ?? 0;
    return leaders.sort((left, right) => term(right) - term(left))[0];
  }

  write(host: SimHost, id: string, length = 1, ns = 'agent://load'): Promise<unknown> {
    const bodyJson = JSON.stringify('x'.repeat(length));
    const operations: WriteCommand['operations'] = [
      { op: 'put', id, type: 't', bodyJson, tags: {}, parents: [] },
    ];
    return host.node!.engine.write({ kind: 'write', ns, operations }, { timeoutMs: 5_000 });
  }

  /** Writes one object repeatedly through the leader, with a pause after each response. */
  writeOn(id: string, pauseMs: number, ns?: string): void {
    const again = (): void =>
      this.run.scheduler.after(pauseMs, 'client', () => this.writeOn(id, pauseMs, ns));
    this.write(this.leader ?? this.up[0]!, id, 1, ns).then(again, again);
  }
}
