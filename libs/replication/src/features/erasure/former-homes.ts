import { type CommitSeq, StateError } from '#contracts';
import { awaitsSnapshots, mayBeForgotten, type PendingErasure } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { withFormerHomes } from '../../cluster/earlier-groups';
import type { MetaWriter } from '../../cluster/meta-writer';
import type { Replica } from '../../group/replica';
import { isSettled } from './closing-steps';

export interface FormerHomesOptions {
  readonly directory: Directory;
  readonly writer: Pick<MetaWriter, 'refreshed' | 'placeNamespace'>;
}

/**
 * A name without rows leaves its group without a move when its pattern gets other homes, so no document lists that group.
 * Before an erasure rewrites snapshots, the former homes check whether they have forgotten its name.
 */
export class FormerHomes {
  /** For each name, the position up to which its erasures have had that check. A new leader repeats it. */
  private readonly checked = new WeakMap<Replica, Map<string, CommitSeq>>();

  constructor(private readonly options: FormerHomesOptions) {}

  /** Requests the check that an erasure needs. Resolves with `false` if that must be tried again later. */
  async include(replica: Replica, { ns, erasure, isEmpty }: PendingErasure): Promise<boolean> {
    const { directory, writer } = this.options;
    const isBeforeSnapshots = awaitsSnapshots(erasure) && erasure.snapshots === undefined;
    if (!isBeforeSnapshots || isEmpty || erasure.id <= (this.checked.get(replica)?.get(ns) ?? 0)) return true;
    // The new homes get the forgotten names of the old ones, but a move takes none along.
    if (!directory.namespaces.has(ns) && !mayBeForgotten(replica.store, ns)) return true;
    if (directory.patterns.isChangingHomes(ns)) return false;
    const known = directory.namespaces.get(ns) ?? directory.firstDocument(ns);
    const document = withFormerHomes(known, directory, []);
    if (document.erasing.length + document.visited.length === known.erasing.length + known.visited.length)
      return true;
    if (known.group !== replica.group || !isSettled(directory, replica.group, ns)) return false;
    const { commitSeq } = replica;
    try {
      await writer.placeNamespace(document, directory.removals);
      await writer.refreshed();
    } catch (error) {
      if (error instanceof StateError) return false;
      throw error;
    }
    this.checked.set(replica, (this.checked.get(replica) ?? new Map<string, CommitSeq>()).set(ns, commitSeq));
    return true;
  }

  /** Drops the results of a group in which no erasure waits. */
  clear(replica: Replica): void {
    this.checked.delete(replica);
  }
}
