import { encodeCommand } from '#codec';
import { type GroupId, type LogIndex, META_GROUP, type Provenance } from '#contracts';
import { ApplyBatch, type Digest, readApplied, type StateReader } from '#state-machine';
import { Directory } from '../cluster/directory';
import type { StateStore } from '../ports';

export interface RequestedRemoval {
  readonly tsMs: number;
  readonly provenance: Provenance | undefined;
}

export interface RepeatedRemoval {
  readonly ns: string;
  /** False if the namespace is moving, or its group was not restored. The operator must then remove it. */
  readonly hasBegun: boolean;
}

/** Begins removals in the restored states, before any client can read their namespaces. The node completes them. */
export function repeatRemovals(
  stores: ReadonlyMap<GroupId, StateStore>,
  removals: ReadonlyMap<string, RequestedRemoval>,
  on: { readonly homeGroups: number; readonly digest: Digest },
): readonly RepeatedRemoval[] {
  const directory = new Directory([], on.homeGroups);
  directory.refresh(stores.get(META_GROUP) as StateReader);
  return [...removals].flatMap(([ns, { provenance, tsMs }]) => {
    const document = directory.namespaces.get(ns);
    const store = stores.get(directory.groupOf(ns));
    if (store === undefined || document?.movingTo !== undefined) return { ns, hasBegun: false };
    const { appliedIndex, appliedTerm, lastTsMs } = readApplied(store);
    // It is from a group that the snapshot lacks, and the name may have a new tenant.
    if (tsMs < lastTsMs) return [];
    const hasSettings = document?.dropped === false || undefined;
    const batch = new ApplyBatch(store, on.digest);
    const command = encodeCommand({ kind: 'removal', ns, provenance, hasSettings }, lastTsMs);
    batch.apply((appliedIndex + 1) as LogIndex, appliedTerm, command);
    store.write(batch.finish());
    return { ns, hasBegun: true };
  });
}
