import { StateError } from '#contracts';
import type { Engine } from '#replication';
import type { Request, Tries } from '../patient-caller';
import type { SeededStream } from '../random';
import type { RegionRule } from '../region-rule';
import { RunClient } from '../run-client';
import type { SimHost } from '../sim-host';
import type { World } from '../world';

/** The operations that have completed, and were checked. */
export interface TenantSights {
  pins: number;
  rewinds: number;
  removals: number;
}

export interface TenantContext {
  readonly world: World;
  readonly random: SeededStream;
  readonly regionRule: RegionRule;
  readonly regions: readonly string[];
  /** Returns the current nodes of the cluster. Removed ones erase nothing. */
  readonly members: () => readonly SimHost[];
  readonly sights: TenantSights;
}

/** Sends requests without an idempotency key, whose earlier tries must not take effect after the next request. */
export class TenantCaller extends RunClient {
  constructor(
    private readonly context: Pick<TenantContext, 'world' | 'random'>,
    name: string,
  ) {
    super(context.world, context.random.fork(`requests of ${name}`), name);
  }

  /** Like `repeat`, but also waits until no node works on a try any more. */
  async conclude<Result>(what: string, request: Request<Result>): Promise<Tries<Result>> {
    const open = new Set<{ readonly engine: Engine }>();
    const tries = await this.repeat(what, (engine, limit) => {
      const entry = { engine };
      open.add(entry);
      return request(engine, limit).finally(() => open.delete(entry));
    });
    const isRunning = (engine: Engine): boolean =>
      [...this.context.world.hosts.values()].some((host) => !host.isDown && host.node?.engine === engine);
    while ([...open].some(({ engine }) => isRunning(engine))) await this.pause(50);
    return tries;
  }

  /** Changes settings. A conflict with a move under way, or with a concurrent write of the same settings, is temporary. */
  async configure(what: string, request: Request<unknown>): Promise<void> {
    for (;;) {
      const { last } = await this.conclude(what, request);
      if (!(last instanceof StateError)) return;
      // The last node of a region may have been removed.
      if (last.code === 'invalid_request') return;
      if (last.code !== 'conflict' && last.code !== 'precondition_failed') throw last;
      await this.pause(100);
    }
  }
}
