import {
  FIRST_HISTORY,
  catalogOf,
  historyMarkerKey,
  lastIndexOf,
  listGroup,
  parseKey,
  prune,
  readHistory,
  type HistoryName,
  type StoredGroup,
  type StoredHistory,
} from '#backup';
import { META_GROUP, matchesName, type LogIndex } from '#contracts';
import { NamespacePurge, isRemoved, type NamespacePurgeOptions } from './namespace-purge';
import { Queue } from './queue';
import { namespacesIn } from './stored-names';

export interface OtherHistoriesOptions extends Pick<
  NamespacePurgeOptions,
  'target' | 'folder' | 'memory' | 'skippedEntries' | 'signal' | 'onCorrupt'
> {
  readonly history: HistoryName;
}

/** Applies the retention and the region pins to the histories of this cluster that it doesn't upload to. */
export class OtherHistories {
  private readonly queue = new Queue();
  /** The namespaces of each group, by its root, number and last entry. Finding them takes a download of all its objects. */
  private readonly names = new Map<string, ReadonlySet<string>>();
  /** Whether the last listing has found any. */
  exist = true;

  constructor(private readonly options: OtherHistoriesOptions) {}

  /** Deletes the objects that no moment from `fromMs` on needs. */
  prune(fromMs: number): Promise<void> {
    const { target } = this.options;
    return this.queue.run(async () => {
      for (const stored of await this.list()) {
        const { span } = await readHistory(target, stored);
        if (span.untilMs < fromMs) await this.delete(stored);
        else for (const group of stored.groups.values()) await prune(target, stored.root, group, fromMs);
      }
    });
  }

  /**
   * Resolves once no object has a namespace that matches one of these names or patterns. Indexes and placements of this history
   * mean nothing in another one, so all groups are searched up to their end.
   */
  removeNamespaces(pinned: readonly string[]): Promise<void> {
    return this.queue.run(async () => {
      if (pinned.length === 0) return;
      for (const { root, groups } of await this.list())
        for (const stored of groups.values())
          if (stored.group !== META_GROUP) await this.removeFrom(root, stored, pinned);
    });
  }

  private async removeFrom(root: string, listed: StoredGroup, pinned: readonly string[]): Promise<void> {
    const { target } = this.options;
    const before = (lastIndexOf(listed) + 1) as LogIndex;
    const key = `${root} ${listed.group} ${before}`;
    const names = this.names.get(key) ?? (await namespacesIn({ ...this.options, stored: listed }));
    this.names.set(key, names);
    let stored = listed;
    for (const ns of pinned) {
      const isPresent = ns.endsWith('*') ? [...names].some((name) => matchesName(ns, name)) : names.has(ns);
      if (!isPresent || isRemoved(stored, ns, before)) continue;
      await new NamespacePurge({ ...this.options, root, stored, ns, before }).run();
      stored = await listGroup(target, root, stored.group);
    }
    // Without a purge, a leftover may be the upload in progress of a copy that still runs.
    if (stored.purges.length > 0) for (const leftover of stored.leftovers) await target.remove(leftover);
  }

  private async list(): Promise<readonly StoredHistory[]> {
    const { target, history: own } = this.options;
    const prefix = own.history === FIRST_HISTORY ? `${own.clusterId}/history-` : `${own.clusterId}/`;
    const others = catalogOf(await target.list(prefix)).filter(
      ({ history, groups, checkpoints }) => history !== own.history && groups.size + checkpoints.length > 0,
    );
    this.exist = others.length > 0;
    return others;
  }

  /** The folder of the first history also has the later ones, and their markers. */
  private async delete(stored: StoredHistory): Promise<void> {
    const { target } = this.options;
    for (const key of await target.list(`${stored.root}/`)) {
      const parsed = parseKey(key);
      if (parsed?.history === stored.history && parsed.kind !== 'historyMarker') await target.remove(key);
    }
    await target.remove(historyMarkerKey(stored));
  }
}
