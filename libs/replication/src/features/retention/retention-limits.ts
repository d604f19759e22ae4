import { type CompactCommand, type GroupId, META_GROUP } from '#contracts';
import type { Directory } from '../../cluster/directory';
import type { Retention } from '../../cluster/documents';
import { OWN_RETENTION_LEVEL } from '../../protocol/levels';

export type RetentionLimit = Pick<CompactCommand, 'retentionMs' | 'retentionCommits'>;

/** Derives from the settings how much history a namespace keeps, and how much its group must keep for that. */
export class RetentionLimits {
  private readonly longest = new Map<GroupId, RetentionLimit>();
  private changes = -1;

  constructor(
    private readonly directory: Directory,
    private readonly defaults: RetentionLimit,
  ) {}

  /** Whether namespaces with different retentions can share a group. */
  get areByNamespace(): boolean {
    return this.directory.commandLevel >= OWN_RETENTION_LEVEL;
  }

  ofNamespace(ns: string): RetentionLimit {
    return this.limitOf(this.directory.settingsOf(ns)?.retention);
  }

  /** Returns the longest retention that a namespace in a group may have. */
  ofGroup(group: GroupId): RetentionLimit {
    const { directory } = this;
    if (group === META_GROUP) return this.defaults;
    if (!this.areByNamespace) return this.limitOf(directory.groups.get(group)?.retention);
    if (this.changes !== directory.namespaceChanges) this.findLongest();
    return this.longest.get(group) ?? this.defaults;
  }

  private findLongest(): void {
    const { directory } = this;
    const { patterns, cohorts, groups, documentCounts } = directory;
    this.changes = directory.namespaceChanges;
    this.longest.clear();
    for (const { group, movingTo, retention } of cohorts)
      for (const holder of [group, movingTo ?? group]) this.extend(holder, this.limitOf(retention));
    for (const { prefix } of patterns.values()) {
      const limit = this.limitOf(patterns.settingsOf(prefix)?.retention);
      const homes = patterns.homesOf(prefix) ?? [...groups.keys()].filter((group) => directory.isHome(group));
      // Any document may be that of a matching namespace.
      for (const group of [...homes, ...documentCounts.keys()]) this.extend(group, limit);
    }
  }

  private extend(group: GroupId, limit: RetentionLimit): void {
    const known = this.longest.get(group) ?? this.defaults;
    this.longest.set(group, {
      retentionMs: Math.max(known.retentionMs, limit.retentionMs),
      retentionCommits: Math.max(known.retentionCommits, limit.retentionCommits),
    });
  }

  private limitOf({ seconds, commits }: Partial<Retention> = {}): RetentionLimit {
    return {
      retentionMs: seconds === undefined ? this.defaults.retentionMs : seconds * 1_000,
      retentionCommits: commits ?? this.defaults.retentionCommits,
    };
  }
}

export function isSameLimit(left: RetentionLimit, right: RetentionLimit): boolean {
  return left.retentionMs === right.retentionMs && left.retentionCommits === right.retentionCommits;
}
