import { commitSeq, type GroupId } from '#contracts';
import { rows, type Versioned } from '../../cluster/directory';
import { META_NAMESPACES } from '../../cluster/documents';
import { putDocument, putRegardless } from '../../cluster/meta-writer';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';

/** No region has this name. */
const WITNESS_ID = '~witness';

/** Records that the backup of a region has left its first history. */
export interface HistoryDocument {
  /** A restored cluster has the document of its predecessor, which doesn't apply to it. */
  readonly clusterId: string;
  readonly history: string;
  readonly sinceMs: number;
  /** The group whose log did not continue the previous history. */
  readonly divergedGroup: GroupId;
}

/** The history to which the nodes of this region upload. A copy of the data folders has the document of its own time. */
export interface BackupHistories {
  /** As this node has last applied it; `undefined` for the first history. */
  readonly current: HistoryDocument | undefined;
  /** Resolves once {@link current} contains every earlier write. Rejects with `no_leader` or `timeout`. */
  refreshed(): Promise<void>;
  /** Replaces {@link current}. Rejects with `precondition_failed` if another node has done so first. */
  begin(document: Omit<HistoryDocument, 'clusterId'>): Promise<void>;
  /**
   * Writes the id of a process that begins to upload. No node reads it: the command makes the log of the meta group differ from
   * that of every earlier copy, even if the cluster only writes to other groups.
   */
  witness(processId: string): Promise<void>;
}

/** Stores the history of each region's backup in the meta group, so that all nodes of the region change it together. */
export function backupHistoriesPart({
  identity: { clusterId },
  region,
  writer,
}: NodeContext): NodePart & { readonly operations: BackupHistories } {
  const ns = META_NAMESPACES.backups;
  let stored: Versioned<HistoryDocument> | undefined;
  return {
    operations: {
      get current() {
        return stored?.clusterId === clusterId ? stored : undefined;
      },
      refreshed: () => writer.refreshed(),
      async begin({ history, sinceMs, divergedGroup }) {
        const body = { cluster_id: clusterId, history, since_ms: sinceMs, diverged_group: divergedGroup };
        const operations = [putDocument(region, JSON.stringify(body), stored?.version)];
        await writer.write({ kind: 'write', ns, operations });
        await writer.refreshed();
      },
      witness: (processId) =>
        writer.write({
          kind: 'write',
          ns,
          operations: [putRegardless(WITNESS_ID, JSON.stringify({ process_id: processId }))],
        }),
    },
    directoryChanged: ({ meta, changes }) => {
      if (changes?.some((batch) => batch.ns === ns) === false) return;
      const object = rows(meta.store, ns).find(({ id }) => id === region);
      stored = object && {
        clusterId: object.body['cluster_id'] as string,
        history: object.body['history'] as string,
        sinceMs: object.body['since_ms'] as number,
        divergedGroup: object.body['diverged_group'] as GroupId,
        version: commitSeq(object.commit_seq),
      };
    },
  };
}
