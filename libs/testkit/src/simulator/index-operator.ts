import { StateError } from '#contracts';
import { type NamespaceSettings, NO_SETTINGS } from '#replication';
import { allFieldIndexes } from '#state-machine';
import { checkIndexes, type IndexSights } from './index-rule';
import type { SeededStream } from './random';
import type { SimHost } from './sim-host';
import { BATCHES, OBJECTS, type World } from './world';

/** JSON paths of fields that clients write, not all of them in every body, and one that never exists. */
export const INDEXED_PATHS = ['$.by', '$.n', '$["size"]', '$.nowhere'] as const;

const MEAN_CHANGE_MS = 800;
/** About the time from a change until the build is in progress. */
const MEAN_LOOK_MS = 150;
const NAMESPACES = [OBJECTS, BATCHES];

/**
 * An operator who changes the indexes while clients write and builds are in progress. A little after each change, it
 * checks the indexes on one node.
 */
export class IndexOperator {
  readonly sights: IndexSights = { queries: 0, halfBuilt: 0 };
  private active = true;

  constructor(
    private readonly world: World,
    private readonly random: SeededStream,
    /** Returns the other settings of each change. */
    private readonly others: (ns: string) => Partial<NamespaceSettings> = () => ({}),
  ) {}

  start(): void {
    this.plan();
  }

  /** Stops the changes. Builds continue. */
  end(): void {
    this.active = false;
  }

  static somePaths(random: SeededStream): readonly string[] {
    return INDEXED_PATHS.filter(() => random.chance(0.5));
  }

  /** Whether each of these nodes has exactly the configured indexes of every namespace, all of them complete. */
  isSettled(members: readonly SimHost[]): boolean {
    return members.every((host) => {
      return NAMESPACES.every((ns) => {
        const store = host.openStores.get(this.world.homeOf(ns));
        if (!host.isUp || store === undefined) return true;
        const set = host.node!.directory.namespaces.get(ns)?.settings.indexes ?? [];
        const indexes = allFieldIndexes(store).get(ns) ?? [];
        return indexes.length === set.length && indexes.every(({ state }) => state === 'ready');
      });
    });
  }

  /** Checks the indexes of these nodes and throws on a fault. */
  check(members: Iterable<SimHost>): void {
    for (const host of members) {
      if (!host.isUp) continue;
      for (const [group, store] of host.openStores)
        checkIndexes(`node ${host.member}, group ${group}`, store, this.sights);
    }
  }

  private plan(): void {
    const { world, random } = this;
    world.scheduler.after(random.between(0, 2 * MEAN_CHANGE_MS), 'operator changes indexes', () => {
      if (!this.active) return;
      this.plan();
      const up = [...world.hosts.values()].filter(({ isUp }) => isUp);
      const ns = random.pick(NAMESPACES);
      const indexes = IndexOperator.somePaths(random);
      if (up.length === 0) return;
      this.set(random.pick(up), ns, indexes);
      const looked = random.pick(up);
      world.scheduler.after(random.between(0, 2 * MEAN_LOOK_MS), 'check of indexes', () =>
        world.afterStep(() => this.check([looked])),
      );
    });
  }

  private set(host: SimHost, ns: string, indexes: readonly string[]): void {
    const { world } = this;
    world.note(
      `operator sets the indexes of ${ns} through node ${host.member}: ${indexes.join(' ') || 'none'}`,
    );
    const { life } = host;
    host
      .node!.engine.namespaces.set(ns, { ...NO_SETTINGS, ...this.others(ns), indexes })
      .catch((error: unknown) => {
        if (!(error instanceof StateError) && life?.alive === true) world.broken(error);
      });
  }
}
