import { type BuildCommand, type IndexesCommand, META_GROUP } from '#contracts';
import { allFieldIndexes, type FieldIndex, isSamePath, parseSingularPath } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { Proposals } from '../../group/proposals';
import type { Replica } from '../../group/replica';

/** Maximum size of the objects that one command processes. */
const BYTES_PER_STEP = 262_144;

const NO_PATHS: readonly string[] = [];

/** The parts of a replica that are used here. */
export type IndexedReplica = Pick<Replica, 'group' | 'isReadyLeader' | 'store'> & {
  readonly proposals: Pick<Proposals, 'accepts'>;
};

export interface FieldIndexingOptions {
  readonly directory: Directory;
  /** Maximum number of objects that one command processes, so that applying it never blocks for long. */
  readonly rowsPerStep: number;
  /** Resolves once the directory contains everything that was written before the call. */
  readonly refreshed: () => Promise<void>;
}

/**
 * Creates and removes the indexes of a group's namespaces according to their settings. The settings are documents of
 * the meta group; the indexes and the progress of their builds are in the group's own state. A leader compares the two
 * and proposes the next step, so after a crash or a change of leader the work continues.
 */
export class FieldIndexing {
  constructor(private readonly options: FieldIndexingOptions) {}

  /**
   * Returns the command that a leader should propose next, if any. The builds of the `waiting` namespaces are left out.
   * Rejects if the settings can't be read.
   */
  async due(
    replica: IndexedReplica,
    waiting?: ReadonlySet<string>,
  ): Promise<IndexesCommand | BuildCommand | undefined> {
    if (replica.group === META_GROUP || !replica.isReadyLeader) return undefined;
    if (this.difference(replica) !== undefined) {
      // Don't undo settings that this node has not read yet: an index takes long to build again.
      await this.options.refreshed();
      const difference = this.difference(replica);
      if (difference !== undefined) return difference;
    }
    for (const [ns, indexes] of allFieldIndexes(replica.store)) {
      const isDone = indexes.every(({ state }) => state === 'ready');
      if (!isDone && !waiting?.has(ns) && this.mayChange(replica, ns))
        return { kind: 'build', ns, limit: this.options.rowsPerStep, limitBytes: BYTES_PER_STEP };
    }
    return undefined;
  }

  private difference(replica: IndexedReplica): IndexesCommand | undefined {
    const known = allFieldIndexes(replica.store);
    const names = new Set([...known.keys(), ...this.options.directory.indexed]);
    for (const ns of names) {
      if (!this.mayChange(replica, ns)) continue;
      const paths = this.options.directory.namespaces.get(ns)?.settings.indexes ?? NO_PATHS;
      if (!isAsSet(known.get(ns) ?? [], paths)) return { kind: 'indexes', ns, paths };
    }
    return undefined;
  }

  /** Whether the replica's group serves the namespace and will continue to. */
  private mayChange(replica: IndexedReplica, ns: string): boolean {
    const document = this.options.directory.namespaces.get(ns);
    const isSettled =
      document === undefined || (document.group === replica.group && document.movingTo === undefined);
    return isSettled && replica.proposals.accepts(ns);
  }
}

function isAsSet(known: readonly FieldIndex[], paths: readonly string[]): boolean {
  const kept = known.filter(({ state }) => state !== 'dropping');
  const wanted = paths.map((text) => {
    const parsed = parseSingularPath(text);
    // Settings were checked when they were written, but possibly by a newer release that supports more paths.
    return parsed.kind === 'path' ? parsed.path : undefined;
  });
  return (
    kept.every(({ path }) => wanted.some((one) => one !== undefined && isSamePath(one, path))) &&
    wanted.every((one) => one === undefined || kept.some(({ path }) => isSamePath(one, path)))
  );
}
