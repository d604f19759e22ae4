import type { CommitSeq, GroupId } from '#contracts';
import { PrefixMap } from '../group/prefix-map';
import type { NamespaceSettings, PatternDocument } from './documents';
import { effectiveSettings } from './effective-settings';

export type StoredPattern = PatternDocument & { readonly version: CommitSeq };

/** The part of the directory that has the documents of patterns. */
export class Patterns {
  private documents = new PrefixMap<StoredPattern>();
  private readonly effectiveByPrefix = new Map<string, NamespaceSettings>();
  private readonly pendingPrefixes = new Set<string>();
  private readonly purgingPrefixes = new Set<string>();
  private usedGroups: ReadonlySet<GroupId> | undefined;
  private count = 0;

  /** Increases with every change of a document. */
  get changes(): number {
    return this.count;
  }

  get(prefix: string): StoredPattern | undefined {
    return this.documents.get(prefix);
  }

  /** Includes the patterns whose settings were deleted. */
  values(): Iterable<StoredPattern> {
    return this.documents.values();
  }

  /** Returns the longer patterns that begin with a prefix. */
  below(prefix: string): readonly StoredPattern[] {
    return [...this.values()].filter((inner) => inner.prefix !== prefix && inner.prefix.startsWith(prefix));
  }

  /** Returns the patterns whose last change has not reached all their namespaces. */
  pending(): readonly StoredPattern[] {
    return [...this.pendingPrefixes].flatMap((prefix) => this.get(prefix) ?? []);
  }

  /** Returns the patterns whose bytes still have to leave the regions outside their pin. */
  purging(): readonly StoredPattern[] {
    return [...this.purgingPrefixes].flatMap((prefix) => this.get(prefix) ?? []);
  }

  /** Returns all patterns that match a name or a prefix, also those whose settings were deleted. */
  enclosing(name: string): readonly StoredPattern[] {
    const pattern = this.documents.longest(name);
    if (pattern === undefined) return [];
    return pattern.prefix === '' ? [pattern] : [pattern, ...this.enclosing(pattern.prefix.slice(0, -1))];
  }

  /** Returns the longest pattern with settings that matches a name or a prefix. */
  matching(name: string): StoredPattern | undefined {
    return this.documents.longest(name, hasSettings);
  }

  /** Returns the settings that all matching patterns together give to a name or a prefix. */
  settingsOf(name: string): NamespaceSettings | undefined {
    const pattern = this.matching(name);
    if (pattern === undefined) return undefined;
    let settings = this.effectiveByPrefix.get(pattern.prefix);
    if (settings === undefined) {
      settings = effectiveSettings(pattern.settings, this.settingsAbove(pattern.prefix));
      this.effectiveByPrefix.set(pattern.prefix, settings);
    }
    return settings;
  }

  /** Returns the settings that a pattern gets from shorter ones. */
  settingsAbove(prefix: string): NamespaceSettings | undefined {
    return prefix === '' ? undefined : this.settingsOf(prefix.slice(0, -1));
  }

  /** Returns the homes of a name or a prefix; `undefined` for the home groups of the cluster. */
  homesOf(name: string): readonly GroupId[] | undefined {
    return this.documents.longest(name, hasHomes)?.homes;
  }

  /** Returns the pattern that decides the home of a name, or is about to. */
  homePatternOf(name: string): StoredPattern | undefined {
    return this.documents.longest(name, (pattern) => hasHomes(pattern) || isChanging(pattern));
  }

  /** While this holds, only the change itself may create or delete the document of a namespace. */
  isChangingHomes(name: string): boolean {
    return this.homePatternOf(name)?.change !== undefined;
  }

  /** Whether a group is a home of a pattern, or is about to become one. */
  uses(group: GroupId): boolean {
    this.usedGroups ??= new Set(
      [...this.values()].flatMap(({ homes = [], change }) => [...homes, ...(change?.to ?? [])]),
    );
    return this.usedGroups.has(group);
  }

  take(document: StoredPattern): void {
    this.documents.set(document.prefix, document);
    if (document.isPending) this.pendingPrefixes.add(document.prefix);
    else this.pendingPrefixes.delete(document.prefix);
    if ((document.purging ?? []).length > 0) this.purgingPrefixes.add(document.prefix);
    else this.purgingPrefixes.delete(document.prefix);
    this.changed();
  }

  clear(): void {
    this.documents = new PrefixMap();
    this.pendingPrefixes.clear();
    this.purgingPrefixes.clear();
    this.changed();
  }

  private changed(): void {
    this.effectiveByPrefix.clear();
    this.usedGroups = undefined;
    this.count += 1;
  }
}

/** Whether a name can match both prefixes. */
export const overlaps = (left: string, right: string): boolean =>
  left.startsWith(right) || right.startsWith(left);

const hasSettings = ({ dropped }: PatternDocument): boolean => !dropped;
const hasHomes = ({ homes }: PatternDocument): boolean => homes !== undefined;
const isChanging = ({ change }: PatternDocument): boolean => change !== undefined;
