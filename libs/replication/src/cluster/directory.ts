import { commitSeq, type ChangeBatch, type CommitSeq, type GroupId, type MemberId } from '#contracts';
import { evaluateRead, newestChange, type StateReader } from '#state-machine';
import { DEFAULT_GROUP, homeGroupIds, homeOf } from '../group/default-group';
import { homeAmong } from '../group/home-rules';
import { isPattern, prefixOf } from '../group/prefix-map';
import { type Cohort, Cohorts } from './cohorts';
import type { FoundingMember } from './identity';
import {
  META_NAMESPACES,
  PINS_MARK,
  REMOVALS_MARK,
  groupDocument,
  namespaceDocument,
  neverPlaced,
  nodeDocument,
  parseStored,
  patternDocument,
  type GroupDocument,
  type NamespaceDocument,
  type NamespaceSettings,
  type NodeDocument,
} from './documents';
import { effectiveSettings, isWithin } from './effective-settings';
import { Patterns } from './patterns';
import { nodeOf } from './shards';

/** A document with its version, for a compare-and-set write. */
export type Versioned<Document> = Document & { readonly version: CommitSeq };

/**
 * The meta group's documents as this node's replica last applied them, in memory. It may lag behind the leader:
 * decisions based on it are written by compare-and-set, and groups refuse requests that were routed by stale documents.
 */
export class Directory {
  readonly patterns = new Patterns();
  private effective = new WeakMap<NamespaceDocument, NamespaceSettings>();
  private nodesByMember = new Map<MemberId, Versioned<NodeDocument>>();
  private groupsById = new Map<GroupId, Versioned<GroupDocument>>();
  private readonly holdersByGroup = new Map<GroupId, readonly MemberId[]>();
  private readonly namespacesByName = new Map<string, Versioned<NamespaceDocument>>();
  private readonly unsettledNames = new Set<string>();
  private readonly sortedDocuments = new Cohorts();
  private readonly documentsByGroup = new Map<GroupId, number>();
  private readonly forksByOrigin = new Map<string, number>();
  private readonly marks = new Map<string, CommitSeq>();
  private level: number;
  private changes = 0;
  /** No document was deleted after this commit position. */
  private deletedThrough = 0;

  /** `founders` are the members of a new cluster until it has documents. */
  constructor(
    private readonly founders: readonly FoundingMember[] = [],
    readonly homeGroups = 1,
    private readonly ownName = '',
  ) {
    this.level = lowestLevel(founders);
  }

  /** Returns the group of a namespace without a document. */
  homeOf(ns: string): GroupId {
    const homes = this.patterns.homesOf(ns);
    return homes === undefined ? homeOf(ns, this.homeGroups) : homeAmong(homes, ns);
  }

  /**
   * Returns the document with which a namespace begins. Groups may still have rows from a deleted document of that name.
   * Each write of a document adds at most 2 to its generation, so none of these rows has a higher one.
   */
  firstDocument(ns: string): NamespaceDocument {
    return { ...neverPlaced(ns, this.homeOf(ns)), dropped: true, generation: 2 * this.deletedThrough };
  }

  groupOf(ns: string): GroupId {
    return this.namespacesByName.get(ns)?.group ?? this.homeOf(ns);
  }

  /** Returns the groups that may serve namespaces with a prefix. */
  groupsUnder(prefix: string): ReadonlySet<GroupId> {
    const groups = new Set(this.patterns.homesOf(prefix) ?? homeGroupIds(this.homeGroups));
    for (const { homes = [] } of this.patterns.below(prefix)) for (const home of homes) groups.add(home);
    for (const cohort of this.cohorts)
      if (cohort.names(prefix).next().done !== true) groups.add(cohort.group);
    return groups;
  }

  /** Yields the documents of the namespaces with a prefix, and reads no others. */
  *documentsUnder(prefix: string): Generator<Versioned<NamespaceDocument>> {
    for (const cohort of this.cohorts)
      for (const ns of cohort.names(prefix)) yield this.namespacesByName.get(ns)!;
  }

  /** Returns the effective settings: each comes from the namespace itself, else from the longest pattern that has it. */
  settingsOf(ns: string): NamespaceSettings | undefined {
    const document = this.namespacesByName.get(ns);
    const enclosing = this.patterns.settingsOf(ns);
    if (enclosing === undefined) return document?.settings;
    if (document === undefined || document.dropped) return enclosing;
    if (!this.effective.has(document))
      this.effective.set(document, effectiveSettings(document.settings, enclosing));
    return this.effective.get(document);
  }

  /**
   * Returns the regions whose nodes may serve a namespace; `undefined` for all. A first pin applies at once. After a
   * change of the pin, the old regions also serve it until the hand-over.
   */
  servingRegions(ns: string): readonly string[] | undefined {
    const pin = this.settingsOf(ns)?.regions;
    if (pin === undefined) return undefined;
    const held = this.groupsById.get(this.groupOf(ns))?.regions ?? pin;
    return isWithin(held, pin) ? pin : [...new Set([...held, ...pin])];
  }

  /** Home groups exist before their documents do. */
  isHome(group: GroupId): boolean {
    return group >= DEFAULT_GROUP && group <= this.homeGroups;
  }

  get nodes(): ReadonlyMap<MemberId, Versioned<NodeDocument>> {
    return this.nodesByMember;
  }

  get groups(): ReadonlyMap<GroupId, Versioned<GroupDocument>> {
    return this.groupsById;
  }

  /** The highest level of commands that every node can apply: see {@link COMMAND_LEVEL}. */
  get commandLevel(): number {
    return this.level;
  }

  /** The namespaces with settings, and those without that are not at home or have left bytes in other groups. */
  get namespaces(): ReadonlyMap<string, Versioned<NamespaceDocument>> {
    return this.namespacesByName;
  }

  /** Increases with every change of {@link namespaces} or {@link patterns}. */
  get namespaceChanges(): number {
    return this.changes + this.patterns.changes;
  }

  /** Version of {@link REMOVALS_MARK}. It changes whenever a node is about to be removed, and with patterns. */
  get removals(): CommitSeq | undefined {
    return this.marks.get(REMOVALS_MARK);
  }

  /** Version of {@link PINS_MARK}. */
  get pins(): CommitSeq | undefined {
    return this.marks.get(PINS_MARK);
  }

  /** The number of documents whose namespace is in a group or moving to it. Groups without any have no entry. */
  get documentCounts(): ReadonlyMap<GroupId, number> {
    return this.documentsByGroup;
  }

  /** Returns the number of forks that have inherited the settings of a namespace or a pattern. */
  inheritingForks(origin: string): number {
    return this.forksByOrigin.get(origin) ?? 0;
  }

  /** Yields the namespaces that are moving to another group, or have left bytes in one. */
  *unsettled(): Generator<Versioned<NamespaceDocument>> {
    for (const ns of this.unsettledNames) {
      const document = this.namespacesByName.get(ns);
      if (document !== undefined) yield document;
    }
  }

  /** The names of {@link namespaces}, by the traits of their documents. */
  get cohorts(): Iterable<Cohort> {
    return this.sortedDocuments;
  }

  /** Returns the voters of a group, a shard of this node first. Until it has a document, these are the initial members. */
  holdersOf(group: GroupId, founders: readonly FoundingMember[]): readonly MemberId[] {
    return this.holdersByGroup.get(group) ?? founders.map(({ member }) => member);
  }

  /**
   * Returns the name of the placement of a group's namespaces: the same on every node, and unique to the placement.
   * Returns `undefined` if the group is unknown here: its data must not be sent to any node.
   */
  placementOf(group: GroupId): string | undefined {
    const document = this.groupsById.get(group);
    if (document === undefined && !this.isHome(group)) return undefined;
    return placementName(document?.regions);
  }

  isOnThisNode(member: MemberId): boolean {
    const known = this.nodesByMember.get(member);
    return known !== undefined && known.state !== 'removed' && nodeOf(known.name) === nodeOf(this.ownName);
  }

  activeByName(name: string): Versioned<NodeDocument> | undefined {
    for (const node of this.nodesByMember.values()) {
      if (node.name === name && node.state !== 'removed') return node;
    }
    return undefined;
  }

  /** Reads all documents again. */
  refresh(reader: StateReader): void {
    this.refreshNodesAndGroups(reader);
    this.namespacesByName.clear();
    this.sortedDocuments.clear();
    this.unsettledNames.clear();
    this.documentsByGroup.clear();
    this.forksByOrigin.clear();
    this.changes += 1;
    this.marks.clear();
    this.deletedThrough = newestChange(reader, META_NAMESPACES.namespaces);
    this.patterns.clear();
    for (const stored of rows(reader, META_NAMESPACES.namespaces)) this.take(stored);
  }

  /**
   * Applies new changes: reads all nodes and groups again, because they are few, but only the changed namespaces.
   * Returns the namespaces that another group serves now, and the patterns that have other homes.
   */
  follow(reader: StateReader, changes: readonly ChangeBatch[]): ReadonlySet<string> {
    const moved = new Set<string>();
    if (changes.some(({ ns }) => ns !== META_NAMESPACES.namespaces)) this.refreshNodesAndGroups(reader);
    for (const { ns, events, commitSeq: position } of changes) {
      if (ns !== META_NAMESPACES.namespaces) continue;
      if (events.some(({ object }) => object === undefined)) this.deletedThrough = position;
      for (const { id, object } of events) {
        const before = this.routeOf(id);
        if (object === undefined) this.forgetNamespace(id);
        else this.take(parseStored(object));
        if (this.routeOf(id) !== before) moved.add(id);
      }
    }
    return moved;
  }

  private routeOf(name: string): GroupId | string | undefined {
    return isPattern(name) ? this.patterns.homesOf(prefixOf(name))?.join() : this.groupOf(name);
  }

  private take(stored: ReturnType<typeof parseStored>): void {
    const version = commitSeq(stored.commit_seq);
    if (stored.id === REMOVALS_MARK || stored.id === PINS_MARK) {
      this.marks.set(stored.id, version);
    } else if (isPattern(stored.id)) {
      this.patterns.take({ ...patternDocument(stored), version });
      this.effective = new WeakMap();
    } else {
      this.takeNamespace({ ...namespaceDocument(stored), version });
    }
  }

  private takeNamespace(document: Versioned<NamespaceDocument>): void {
    this.forgetNamespace(document.ns);
    this.namespacesByName.set(document.ns, document);
    this.sortedDocuments.add(document);
    this.count(document, 1);
    const { movingTo, erasing, purging } = document;
    if (movingTo !== undefined || erasing.length + purging.length > 0) this.unsettledNames.add(document.ns);
  }

  private forgetNamespace(ns: string): void {
    const document = this.namespacesByName.get(ns);
    this.changes += 1;
    if (document === undefined) return;
    this.namespacesByName.delete(ns);
    this.sortedDocuments.delete(document);
    this.count(document, -1);
    this.unsettledNames.delete(ns);
  }

  private count({ group, movingTo, settings }: NamespaceDocument, by: 1 | -1): void {
    addTo(this.documentsByGroup, group, by);
    addTo(this.documentsByGroup, movingTo, by);
    addTo(this.forksByOrigin, settings.inheritedFrom, by);
  }

  private refreshNodesAndGroups(reader: StateReader): void {
    this.nodesByMember = new Map(
      rows(reader, META_NAMESPACES.nodes).map((stored) => {
        const node = { ...nodeDocument(stored), version: commitSeq(stored.commit_seq) };
        return [node.member, node];
      }),
    );
    const present = [...this.nodesByMember.values()].filter(({ state }) => state !== 'removed');
    this.level = lowestLevel(present.length === 0 ? this.founders : present);
    this.groupsById = new Map(
      rows(reader, META_NAMESPACES.groups).map((stored) => {
        const group = { ...groupDocument(stored), version: commitSeq(stored.commit_seq) };
        return [group.group, group];
      }),
    );
    const distance = (member: MemberId): number => (this.isOnThisNode(member) ? 0 : 1);
    for (const { group, voters } of this.groupsById.values())
      this.holdersByGroup.set(
        group,
        [...voters].sort((left, right) => distance(left) - distance(right)),
      );
  }
}

function addTo<Key>(counts: Map<Key, number>, key: Key | undefined, by: number): void {
  if (key === undefined) return;
  const count = (counts.get(key) ?? 0) + by;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}

function lowestLevel(nodes: readonly Pick<NodeDocument, 'commandLevel'>[]): number {
  return nodes.length === 0 ? 1 : Math.min(...nodes.map(({ commandLevel }) => commandLevel ?? 1));
}

const PAGE_ROWS = 1_000;

/** Reads all documents of a namespace of the meta group. */
export function rows(reader: StateReader, ns: string): ReturnType<typeof parseStored>[] {
  const found: ReturnType<typeof parseStored>[] = [];
  let cursor: string | undefined;
  do {
    const page = evaluateRead(reader, { kind: 'list', ns, limit: PAGE_ROWS, cursor });
    if (page.kind !== 'page') throw new Error(`meta state: listing ${ns} gave ${page.kind}`);
    for (const json of page.objects) found.push(parseStored(json));
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  return found;
}

/**
 * Returns the name of a placement: the same regions always get the same name, and no others do. Names of regions
 * consist of letters, digits, dots, dashes and underscores. The placement's name has no dot, so that it can be one part
 * of a subject.
 */
function placementName(regions: readonly string[] | undefined): string {
  if (regions === undefined) return 'default';
  const names = [...new Set(regions)].sort().map((region) => region.replaceAll('.', '%2E'));
  return `in+${names.join('+')}`;
}
