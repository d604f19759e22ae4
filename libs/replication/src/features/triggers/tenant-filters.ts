import { type ChangeCursor, type FilterFiring, LIMITS } from '#contracts';
import {
  activeTriggers,
  ChangeMatcher,
  cursorBehind,
  matchingChanges,
  type NamespaceRow,
  readTrigger,
  type StateReader,
  type StoredRow,
} from '#state-machine';

/** Cursors that have only moved in memory are stored after this time, or after this many changes. */
const CHECKPOINT_MS = 60_000;
const CHECKPOINT_CHANGES = 10_000;

/** One version of a trigger with a filter. */
interface Watcher {
  readonly matcher: ChangeMatcher;
  /** No change between the stored cursor and this one matches. */
  cursor: ChangeCursor;
}

/** The filters of one namespace, as its leader sees them. The next leader compares the same changes again. */
export class TenantFilters {
  private watchers = new Map<string, Watcher>();
  private isStale = true;
  private hasChanges = true;
  private retryMs = Infinity;
  private checkpointMs = Infinity;
  private unstoredChanges = 0;

  constructor(private readonly ns: number) {}

  /** There is no work before this time of the log. */
  get dueMs(): number {
    return this.isStale || this.hasChanges ? 0 : Math.min(this.retryMs, this.checkpointMs);
  }

  /** The time at which the first throttled filter continues. */
  get nextRetryMs(): number {
    return this.retryMs;
  }

  get isEmpty(): boolean {
    return !this.isStale && this.watchers.size === 0;
  }

  /**
   * Receives the changes of one batch. If the filters have seen all earlier ones and none can match, their cursors move at
   * once. A scan after each batch would cost the leader a third more CPU time for a put.
   */
  noteChanges(rows: readonly StoredRow[]): void {
    if (this.isStale || this.hasChanges) return;
    const current = [...this.watchers.values()].filter(({ matcher }) => !matcher.trigger.progress.reason);
    const next = cursorBehind(
      rows,
      current.map(({ matcher }) => matcher),
    );
    for (const watcher of current) if (next && next[0] > watcher.cursor[0]) watcher.cursor = next;
    if (next) this.unstoredChanges += rows.length;
    const needsCheckpoint = this.checkpointMs === Infinity || this.unstoredChanges >= CHECKPOINT_CHANGES;
    this.hasChanges = !next || needsCheckpoint;
  }

  noteRewrite(): void {
    this.isStale = true;
  }

  /** Compares the next changes. A cursor passes a match only when the command with its firing is applied. */
  find(reader: StateReader, namespace: NamespaceRow, nowMs: number, limit: number): FilterFiring[] {
    if (this.dueMs > nowMs) return [];
    if (this.isStale) this.load(reader);
    const firings: FilterFiring[] = [];
    let left = limit;
    this.hasChanges = false;
    for (const group of this.byCursor(nowMs)) {
      const found = left > 0 ? this.compare(reader, namespace, group, left) : [];
      firings.push(...found);
      left -= found.reduce((sum, { changes }) => sum + changes.length, 0);
      this.hasChanges ||= found.length > 0 || group.some(({ cursor }) => cursor[0] <= namespace.commitSeq);
    }
    if (this.unstoredChanges > 0) this.checkpointMs = Math.min(this.checkpointMs, nowMs + CHECKPOINT_MS);
    const isCheckpointDue = this.checkpointMs <= nowMs || this.unstoredChanges >= CHECKPOINT_CHANGES;
    return firings.length === 0 && isCheckpointDue ? this.checkpoint(nowMs) : firings;
  }

  private load(reader: StateReader): void {
    const known = this.watchers;
    this.isStale = false;
    this.watchers = new Map();
    for (const row of activeTriggers(
      reader,
      { ns: this.ns, kind: 'filter' },
      { limit: LIMITS.triggerFilters },
    )) {
      const watcher = known.get(row.id);
      const trigger = readTrigger(reader, row, watcher?.matcher.trigger);
      const cursor = trigger?.progress.cursor;
      if (!trigger || !cursor) continue;
      const isCurrent = watcher?.matcher.trigger === trigger;
      this.watchers.set(row.id, isCurrent ? watcher : { matcher: new ChangeMatcher(trigger), cursor });
    }
  }

  /**
   * Filters with the same cursor share one scan. Leaves out the throttled ones. The foremost come first, so that a long
   * backlog delays no other filter.
   */
  private byCursor(nowMs: number): readonly (readonly Watcher[])[] {
    const groups = new Map<string, Watcher[]>();
    this.retryMs = Infinity;
    for (const watcher of this.watchers.values()) {
      const retryMs = retryMsOf(watcher);
      if (retryMs > nowMs) {
        this.retryMs = Math.min(this.retryMs, retryMs);
        continue;
      }
      const key = watcher.cursor.join();
      groups.set(key, [...(groups.get(key) ?? []), watcher]);
    }
    return [...groups.values()].sort(([left], [right]) => (right?.cursor[0] ?? 0) - (left?.cursor[0] ?? 0));
  }

  private compare(
    reader: StateReader,
    namespace: NamespaceRow,
    group: readonly Watcher[],
    limit: number,
  ): readonly FilterFiring[] {
    const from = (group[0] as Watcher).cursor;
    const matchers = group.map(({ matcher }) => matcher);
    const { matches, next, compared } =
      from[0] > namespace.commitSeq
        ? { matches: [], next: from, compared: 0 }
        : matchingChanges(reader, namespace, matchers, { from, limit });
    const hasGap = namespace.compactedThrough >= from[0] || undefined;
    this.unstoredChanges += compared;
    return group.flatMap((watcher, at) => {
      const changes = matches[at] ?? [];
      const wasThrottled = watcher.matcher.trigger.progress.reason !== undefined;
      if (changes.length > 0 || hasGap || wasThrottled) return firingOf(watcher, { changes, next, hasGap });
      watcher.cursor = next;
      return [];
    });
  }

  /** Stores all cursors together. Otherwise the version of one trigger would be a new change for the others. */
  private checkpoint(nowMs: number): FilterFiring[] {
    this.checkpointMs = Infinity;
    this.unstoredChanges = 0;
    return [...this.watchers.values()]
      .filter((watcher) => retryMsOf(watcher) <= nowMs)
      .map((watcher) => firingOf(watcher, { changes: [], next: watcher.cursor }));
  }
}

const retryMsOf = ({ matcher }: Watcher): number => matcher.trigger.progress.retry_ms ?? 0;

function firingOf(
  { matcher: { trigger } }: Watcher,
  found: Pick<FilterFiring, 'changes' | 'next' | 'hasGap'>,
): FilterFiring {
  return { kind: 'filter', id: trigger.id, version: trigger.meta?.commit_seq ?? 0, ...found };
}
