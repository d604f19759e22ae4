import {
  type CommitSeq,
  type GivenUp,
  groupId,
  type GroupId,
  type LogIndex,
  memberId,
  type MemberId,
  type NodeName,
  type SearchSettings,
} from '#contracts';
import { prefixOf } from '../group/prefix-map';
import type { PeerAddress } from '../ports';
import type { FoundingMember } from './identity';

/**
 * Namespaces of the meta group's documents. They are ordinary objects in reserved namespaces of its own state machine,
 * so they are replicated, versioned, compared-and-set and watched like all others. They never contain an object, id or
 * tag of a client.
 */
export const META_NAMESPACES = {
  nodes: 'admin://nodes',
  groups: 'admin://groups',
  namespaces: 'admin://namespaces',
  access: 'admin://access',
  backups: 'admin://backups',
} as const;

/**
 * Id of a document that is stored with those of the namespaces and written again whenever a node is about to be
 * removed. The placement of a namespace depends on the nodes, whose documents are elsewhere. So it is only written if
 * this document has not changed since the nodes were read. Older releases treat it as a namespace without settings.
 * A placement also depends on patterns, so their changes write this document, too.
 */
export const REMOVALS_MARK = 'admin://nodes';

/**
 * A similar document, written with the settings of a namespace that name a region. A pattern is only written if it has
 * not changed. So of two conflicting pins, the second always finds the first.
 */
export const PINS_MARK = 'admin://pins';

/** A node, identified by its member id. Documents are never deleted, so an id is never given out twice. */
export interface NodeDocument extends PeerAddress {
  readonly httpUrl: string;
  /** A random value, created when the node's disk was first written: an emptied disk gets another one. */
  readonly incarnation: string;
  /** `leaving`: the node is dropping its replicas; `removed`: it never returns under this id. */
  readonly state: 'active' | 'leaving' | 'removed';
  /** The node's {@link COMMAND_LEVEL}. */
  readonly commandLevel?: number | undefined;
  /** Number of shards of the node, if it has several. */
  readonly shards?: number | undefined;
  /** URL of this shard alone, if the node has several. */
  readonly directUrl?: string | undefined;
}

/** A replication group and its planned members. Its leader works towards this plan, one safe step at a time. */
export interface GroupDocument {
  readonly group: GroupId;
  /** Regions that may hold it; `undefined` for any. */
  readonly regions: readonly string[] | undefined;
  readonly replicas: number;
  /** Non-voting replicas to read from, by region. */
  readonly readReplicas: Readonly<Record<string, number>>;
  /** Retention of the group's history below `OWN_RETENTION_LEVEL`; `undefined` for each node's own configuration. */
  readonly retention: Retention;
  readonly voters: readonly MemberId[];
  readonly learners: readonly MemberId[];
  /**
   * The members that start the group, all with the same state, while `forming` is set. Later members join through its
   * leader. A member that started a group twice could vote for a leader without acknowledged entries.
   */
  readonly founders: readonly MemberId[];
  readonly forming: boolean;
  /** Whether namespaces without a document live here, so that a restore can count the home groups. */
  readonly isHome?: boolean | undefined;
  /** Set while no namespace needs the group, and kept when it ends for that reason. */
  readonly isEmpty?: true | undefined;
  /** Set once a namespace that it served earlier was removed. No document leads to the data in its backups any more. */
  readonly hasRemoved?: true | undefined;
}

export interface Retention {
  readonly seconds: number | undefined;
  readonly commits: number | undefined;
}

/** The requests for a namespace's data that the audit log records. */
export type AuditLevel = 'none' | 'writes' | 'all';

/** The settings that an operator gives to a namespace. `undefined` stands for the default. */
export interface NamespaceSettings {
  readonly regions: readonly string[] | undefined;
  readonly replicas: number | undefined;
  readonly readReplicas: Readonly<Record<string, number>>;
  /** Maximum requests per second at each node, and maximum size of a request's body. */
  readonly maxQps: number | undefined;
  readonly maxBytes: number | undefined;
  readonly quota?: Quota | undefined;
  readonly audit?: AuditLevel | undefined;
  readonly retention: Retention;
  /** Maximum size of its history. */
  readonly historyBytes?: number | undefined;
  /** Indexed fields of its objects, as singular JSONPaths. */
  readonly indexes: readonly string[];
  readonly search?: SearchSettings | undefined;
  /** The region that leads it. By default, the leader follows the callers. */
  readonly homeRegion?: string | undefined;
  /** `lease`: linearizable reads rely on the leader's lease, and so on clocks. By default, a quorum confirms them. */
  readonly reads?: 'lease' | undefined;
  /** `protected`: only their routes change runs, and an answer needs the operation `ANSWER`. */
  readonly runs?: 'protected' | undefined;
  /** The most runs that are `running` at once. */
  readonly maxRunning?: number | undefined;
  /** The settings that an operator has set to their default value, which overrides that of a pattern. */
  readonly explicitDefaults?: readonly ('reads' | 'runs')[] | undefined;
  /** Set in a fork: the namespace or pattern to which an operator gave these settings. */
  readonly inheritedFrom?: string | undefined;
}

/** A configured namespace, identified by its name. Its generation only grows, also across a deletion of the document. */
export interface NamespaceDocument {
  readonly ns: string;
  readonly settings: NamespaceSettings;
  /** Whether its settings were removed: the defaults apply again. */
  readonly dropped: boolean;
  /** The group that serves it. The generation grows with every move, completed or cancelled. */
  readonly group: GroupId;
  readonly generation: number;
  /** The group that it is moving to, which serves it from the next generation on. */
  readonly movingTo: GroupId | undefined;
  /** Groups that served it before and may still hold rows of it. */
  readonly erasing: readonly GroupId[];
  /** Groups that hold no rows of it any more, while files of their members may still hold bytes of it. */
  readonly purging: readonly Purge[];
  /**
   * Groups that served it before. They hold no rows of it, but their files, snapshots and backups may. These are only
   * rewritten in regions that a pin excludes, or for an erasure.
   */
  readonly visited: readonly GroupId[];
  /** The generation at which an erasure last had the files of `visited` rewritten. Their backups still exist. */
  readonly cleared?: number | undefined;
  /** For each group of `visited` that a pin had purged, the regions that may still have bytes. */
  readonly confined?: Readonly<Record<number, readonly string[]>> | undefined;
  /** The last restore points that its purges have cost. */
  readonly givenUp?: readonly GivenUp[] | undefined;
}

/** The settings for all namespaces with a prefix. It is stored with their documents, under the id `<prefix>*`. */
export interface PatternDocument {
  readonly prefix: string;
  readonly settings: NamespaceSettings;
  /** Whether its settings were deleted. It keeps its homes, which follow the placement of the enclosing patterns. */
  readonly dropped: boolean;
  /** Whether its homes or the documents of its namespaces may not match the settings yet. */
  readonly isPending: boolean;
  /** The groups that serve its namespaces without a document; `undefined` until it first has a placement. */
  readonly homes?: readonly GroupId[] | undefined;
  /** New homes open at this generation, and old ones close at the one before. */
  readonly generation: number;
  readonly change?: HomeChange | undefined;
  /** Its earlier homes. They may have bytes of namespaces that have neither rows nor a document. */
  readonly formerHomes?: readonly GroupId[] | undefined;
  /** Groups outside its own pin whose files may still hold bytes of any name with the prefix. */
  readonly purging?: readonly PrefixPurge[] | undefined;
  /** For groups outside its own pin, the regions that may still have such bytes. */
  readonly confined?: NamespaceDocument['confined'];
  /** The last restore points that its purges have cost. */
  readonly givenUp?: readonly GivenUp[] | undefined;
}

export interface PrefixPurge extends Pick<Purge, 'group' | 'index'> {
  /** Set if the group had drafts of such names, which no document leads to. */
  readonly hadDrafts?: true;
}

/** The progress of a pattern towards other homes. */
export interface HomeChange {
  readonly to: readonly GroupId[];
  /** The old homes that still have to close the prefix, and the new ones that have to open it afterwards. */
  readonly closing: readonly GroupId[];
  readonly opening: readonly GroupId[];
  /** The highest commit position of the closed homes. */
  readonly seqFloor: CommitSeq;
}

/**
 * Requires the members of a group to erase from their disks everything that its log has removed up to this entry. Stored
 * documents and status reports keep the older word for it, `scrubbing`.
 */
export interface Purge {
  readonly group: GroupId;
  /** 0 until the group's leader has chosen the entry. */
  readonly index: LogIndex;
  /** Set for an erasure, which any client can request. */
  readonly keepsBackups?: true;
  /** Set if that erasure has already removed its objects from the named snapshots. */
  readonly keepsObjects?: true;
}

export const NO_SETTINGS: NamespaceSettings = {
  regions: undefined,
  replicas: undefined,
  readReplicas: {},
  maxQps: undefined,
  maxBytes: undefined,
  retention: { seconds: undefined, commits: undefined },
  indexes: [],
};

/** Returns the document of a namespace that was never configured. */
export function neverPlaced(ns: string, home: GroupId): NamespaceDocument {
  return {
    ns,
    settings: NO_SETTINGS,
    dropped: false,
    group: home,
    generation: 0,
    movingTo: undefined,
    erasing: [],
    purging: [],
    visited: [],
  };
}

export function nodeBody(node: NodeDocument): string {
  const { name, region, host, port, httpUrl, incarnation, state, commandLevel, shards, directUrl } = node;
  return JSON.stringify({
    name,
    region,
    host,
    port,
    http_url: httpUrl,
    incarnation,
    state,
    command_level: commandLevel,
    shards,
    direct_url: directUrl,
  });
}

export function groupBody(group: GroupDocument): string {
  const { regions, replicas, readReplicas, retention, voters, learners, founders, forming } = group;
  return JSON.stringify({
    regions: regions ?? null,
    replicas,
    read_replicas: readReplicas,
    retention,
    voters,
    learners,
    founders,
    forming,
    home: group.isHome,
    empty: group.isEmpty,
    has_removed: group.hasRemoved,
  });
}

export function namespaceBody(document: NamespaceDocument): string {
  const { settings, dropped, group, generation, movingTo, erasing, purging, visited, cleared } = document;
  const moving_to = movingTo ?? null;
  return JSON.stringify({
    settings,
    dropped,
    group,
    generation,
    moving_to,
    erasing,
    scrubbing: purging,
    visited,
    cleared,
    confined: document.confined,
    given_up: document.givenUp,
  });
}

export function patternBody(document: PatternDocument): string {
  const { settings, dropped, homes, generation, change, purging, confined } = document;
  return JSON.stringify({
    settings,
    dropped,
    pending: document.isPending,
    homes,
    generation,
    change,
    former_homes: document.formerHomes,
    scrubbing: purging,
    confined,
    given_up: document.givenUp,
  });
}

interface StoredObject {
  readonly id: string;
  readonly commit_seq: number;
  readonly expires_at?: string | null;
  readonly body: Record<string, unknown>;
}

export function parseStored(json: Uint8Array): StoredObject {
  return JSON.parse(new TextDecoder().decode(json)) as StoredObject;
}

export function nodeDocument({ id, body }: StoredObject): NodeDocument {
  return {
    member: memberId(Number(id)),
    name: body['name'] as NodeName,
    region: body['region'] as string,
    host: body['host'] as string,
    port: body['port'] as number,
    httpUrl: body['http_url'] as string,
    incarnation: body['incarnation'] as string,
    state: body['state'] as NodeDocument['state'],
    commandLevel: body['command_level'] as number | undefined,
    shards: body['shards'] as number | undefined,
    directUrl: body['direct_url'] as string | undefined,
  };
}

export function groupDocument({ id, body }: StoredObject): GroupDocument {
  return {
    group: groupId(Number(id)),
    regions: (body['regions'] as string[] | null) ?? undefined,
    replicas: body['replicas'] as number,
    readReplicas: body['read_replicas'] as Record<string, number>,
    retention: retentionOf(body['retention']),
    voters: body['voters'] as MemberId[],
    learners: body['learners'] as MemberId[],
    founders: body['founders'] as MemberId[],
    forming: body['forming'] as boolean,
    isHome: body['home'] as boolean | undefined,
    isEmpty: body['empty'] as true | undefined,
    hasRemoved: body['has_removed'] as true | undefined,
  };
}

export function namespaceDocument({ id, body }: StoredObject): NamespaceDocument {
  return {
    ns: id,
    settings: settingsOf(body['settings']),
    dropped: body['dropped'] as boolean,
    group: groupId(body['group'] as number),
    generation: body['generation'] as number,
    movingTo: body['moving_to'] === null ? undefined : groupId(body['moving_to'] as number),
    erasing: body['erasing'] as GroupId[],
    purging: (body['scrubbing'] as Purge[] | undefined) ?? [],
    cleared: body['cleared'] as number | undefined,
    visited: (body['visited'] as GroupId[] | undefined) ?? [],
    confined: body['confined'] as NamespaceDocument['confined'],
    givenUp: body['given_up'] as GivenUp[] | undefined,
  };
}

export function patternDocument({ id, body }: StoredObject): PatternDocument {
  return {
    prefix: prefixOf(id),
    settings: settingsOf(body['settings']),
    dropped: body['dropped'] as boolean,
    isPending: body['pending'] as boolean,
    homes: body['homes'] as GroupId[] | undefined,
    generation: body['generation'] as number,
    change: body['change'] as HomeChange | undefined,
    formerHomes: body['former_homes'] as GroupId[] | undefined,
    purging: body['scrubbing'] as PrefixPurge[] | undefined,
    confined: body['confined'] as PatternDocument['confined'],
    givenUp: body['given_up'] as GivenUp[] | undefined,
  };
}

function settingsOf(stored: unknown): NamespaceSettings {
  const settings = stored as NamespaceSettings;
  return { ...NO_SETTINGS, ...settings, retention: retentionOf(settings.retention) };
}

function retentionOf(stored: unknown): Retention {
  const { seconds, commits } = stored as Partial<Retention>;
  return { seconds, commits };
}

export const QUOTA_RESOURCES = ['objects', 'bytes', 'streams'] as const;

export type QuotaResource = (typeof QUOTA_RESOURCES)[number];

/** Limits for the live data of a namespace. */
export type Quota = { readonly [Resource in QuotaResource]?: number | undefined };

/** Returns the document of an initial member. */
export function foundingNode({
  member,
  name,
  region,
  host,
  port,
  incarnation,
  commandLevel,
}: FoundingMember): NodeDocument {
  return { member, name, region, host, port, httpUrl: '', incarnation, state: 'active', commandLevel };
}
