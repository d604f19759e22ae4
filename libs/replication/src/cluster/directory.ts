import { commitSeq, type ChangeBatch, type CommitSeq, type GroupId, type MemberId } from '#contracts';
import { evaluateRead, type StateReader } from '#state-machine';
import { DEFAULT_GROUP, homeOf } from '../group/default-group';
import type { FoundingMember } from './identity';
import {
  META_NAMESPACES,
  REMOVALS_MARK,
  groupDocument,
  namespaceDocument,
  nodeDocument,
  parseStored,
  type GroupDocument,
  type NamespaceDocument,
  type NodeDocument,
} from './documents';
import { nodeOf } from './shards';

/** A document with its version, for a compare-and-set write. */
export type Versioned<Document> = Document & { readonly version: CommitSeq };

/**
 * The meta group's documents as this node's replica last applied them, in memory. It may lag behind the leader:
 * decisions based on it are written by compare-and-set, and groups refuse requests that were routed by stale documents.
 */
export class Directory {
  private nodesByMember = new Map<MemberId, Versioned<NodeDocument>>();
  private groupsById = new Map<GroupId, Versioned<GroupDocument>>();
  private readonly holdersByGroup = new Map<GroupId, readonly MemberId[]>();
  private readonly namespacesByName = new Map<string, Versioned<NamespaceDocument>>();
  private readonly unsettledNames = new Set<string>();
  private readonly indexedNames = new Set<string>();
  private readonly homeRegions = new Map<string, string>();
  private readonly leasedNames = new Set<string>();
  private removalsVersion: CommitSeq | undefined;
  private level: number;
  private changes = 0;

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
    return homeOf(ns, this.homeGroups);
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

  /** All namespaces that were ever configured, including those whose settings were removed. */
  get namespaces(): ReadonlyMap<string, Versioned<NamespaceDocument>> {
    return this.namespacesByName;
  }

  /** Increases with every change of {@link namespaces}. */
  get namespaceChanges(): number {
    return this.changes;
  }

  /** Version of {@link REMOVALS_MARK}. It changes whenever a node is about to be removed. */
  get removals(): CommitSeq | undefined {
    return this.removalsVersion;
  }

  /** Yields the namespaces that are moving to another group, or have left bytes in one. */
  *unsettled(): Generator<Versioned<NamespaceDocument>> {
    for (const ns of this.unsettledNames) {
      const document = this.namespacesByName.get(ns);
      if (document !== undefined) yield document;
    }
  }

  /** Namespaces whose settings contain indexes. */
  get indexed(): ReadonlySet<string> {
    return this.indexedNames;
  }

  /** The namespaces whose settings name a home region, with that region. */
  get homed(): ReadonlyMap<string, string> {
    return this.homeRegions;
  }

  /** The namespaces whose reads use the leader's lease. */
  get leased(): ReadonlySet<string> {
    return this.leasedNames;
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
    this.unsettledNames.clear();
    this.indexedNames.clear();
    this.homeRegions.clear();
    this.leasedNames.clear();
    this.removalsVersion = undefined;
    for (const stored of rows(reader, META_NAMESPACES.namespaces)) this.takeNamespace(stored);
  }

  /**
   * Applies new changes: reads all nodes and groups again, because they are few, but only the changed namespaces.
   * Returns the namespaces that another group serves now.
   */
  follow(reader: StateReader, changes: readonly ChangeBatch[]): ReadonlySet<string> {
    const moved = new Set<string>();
    if (changes.some(({ ns }) => ns !== META_NAMESPACES.namespaces)) this.refreshNodesAndGroups(reader);
    for (const { ns, events } of changes) {
      if (ns !== META_NAMESPACES.namespaces) continue;
      for (const { id, object } of events) {
        if (object === undefined) continue;
        const before = this.namespacesByName.get(id)?.group ?? this.homeOf(id);
        if (this.takeNamespace(parseStored(object)).group !== before) moved.add(id);
      }
    }
    return moved;
  }

  private takeNamespace(stored: ReturnType<typeof parseStored>): NamespaceDocument {
    const document = { ...namespaceDocument(stored), version: commitSeq(stored.commit_seq) };
    if (document.ns === REMOVALS_MARK) {
      this.removalsVersion = document.version;
      return document;
    }
    this.namespacesByName.set(document.ns, document);
    this.changes += 1;
    const { movingTo, erasing, scrubbing } = document;
    if (movingTo !== undefined || erasing.length + scrubbing.length > 0) this.unsettledNames.add(document.ns);
    else this.unsettledNames.delete(document.ns);
    if (document.settings.indexes.length > 0) this.indexedNames.add(document.ns);
    else this.indexedNames.delete(document.ns);
    const { homeRegion, reads } = document.settings;
    if (reads === 'lease') this.leasedNames.add(document.ns);
    else this.leasedNames.delete(document.ns);
    if (homeRegion === undefined) this.homeRegions.delete(document.ns);
    else this.homeRegions.set(document.ns, homeRegion);
    return document;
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
