/**
 * The limits of requests and of stored data. Limits that an operator may change are defaults here and variables in the
 * server's configuration. The others are fixed, because stored keys and other nodes depend on them.
 */
export const LIMITS = {
  /** Length of a namespace in characters, which are all ASCII. */
  namespaceCharacters: 255,
  /** Length of an object id, in bytes of UTF-8. */
  idBytes: 512,
  /** Tags per object. */
  tags: 64,
  /** Length of a tag's key and of its value, in bytes of UTF-8. */
  tagBytes: 256,
  /** Length of an object's type, in bytes of UTF-8. */
  typeBytes: 256,
  /** Parents per object, and the length of each in characters. */
  parents: 64,
  parentCharacters: 128,
  /** Default limit for the body of a request (`MAX_BODY_BYTES`). */
  bodyBytes: 1_048_576,
  /** Nesting depth of arrays and objects in a request's JSON. Deeper JSON is rejected. */
  jsonDepth: 256,
  /** Longest time to live of an object, in seconds (100 years). */
  ttlSeconds: 3_155_760_000,
  /**
   * Bytes of objects that one write may store: the largest body plus room for ids and tags. The limit ensures that
   * the log entry and the response of every write fit into one frame between nodes. The patches of a batch may read
   * half as much.
   */
  writeBytes: 9_437_184,
  /** Operations per batch. */
  batchOperations: 128,
  /** Calls that share a request, and the size of that request. */
  sharedCalls: 256,
  sharedBytes: 1_048_576,
  /** Objects per import request, and the bytes by which it may exceed the limit of a body: room for ids, tags and parents. */
  importedObjects: 1_024,
  importExtraBytes: 262_144,
  /** Operations per JSON Patch. */
  patchOperations: 1_000,
  /** Rows per page of a list, query or history. */
  pageRows: 1_000,
  pageRowsDefault: 100,
  /** Once a page holds this many bytes, it ends early and returns a cursor. */
  pageBytes: 4_194_304,
  /** Conditions in the `where` of a query, and values in one `in`. */
  whereConditions: 32,
  whereValues: 128,
  /** Watches that one connection may carry. Every event names the position of each of them. */
  combinedWatches: 100,
  /** Size of the filter of a watch or a claim as JSON. */
  liveFilterCharacters: 32_768,
  /** JSON paths that the `where` conditions of all watchers of a namespace may compare on one node. */
  watchedPaths: 64,
  /** Size of the replaced and deleted objects of one commit that these conditions are compared with. */
  replacedBytes: 67_108_864,
  /** Objects that a query with `where` may read without `allow_scan`. */
  scanObjects: 10_000,
  /** Changes since a past moment up to which a query at that moment can use indexes. */
  undoneChanges: 10_000,
  /** Objects that one request may return by their ids. */
  objectsByIds: 1_000,
  /** Objects that one command may delete by a query. */
  deletedObjects: 10_000,
  /** Tags that a merge or a deletion by a query may add and remove. Each is an index row, and the node waits for all. */
  changedTags: 100_000,
  /** Erasures of a namespace that still remove rows (a byte counts them), and the size of the filter of each as JSON. */
  pendingErasures: 100,
  erasureFilterBytes: 16_384,
  /** Changes of a fork that one merge may apply, and conflicts that its error lists. */
  mergedChanges: 10_000,
  listedConflicts: 100,
  /** Changed streams that the result of a rewind lists. */
  rewindStreams: 1_000,
  /** Namespaces that inherit the settings of one configured namespace. Every node keeps their settings in memory. */
  inheritingForks: 1_000,
  /** Length of the delimiter that separates the segments of ids, in characters. */
  delimiterCharacters: 16,
  /** Indexed JSON paths per namespace, and the length of each path in characters. */
  fieldIndexes: 16,
  fieldIndexPathCharacters: 256,
  /** Entries in the `fields` list of a query. */
  queryFields: 64,
  /** Length of the author of a change, in characters. */
  actorCharacters: 256,
  /** Length of an idempotency key, in characters. */
  idempotencyKeyCharacters: 255,
  /** Lifetime of an idempotency record (24 hours). */
  idempotencyMs: 86_400_000,
  /**
   * Idempotency records per namespace, and their bytes including keys. Beyond either limit, the oldest records are
   * removed early.
   */
  idempotencyKeys: 1_000_000,
  idempotencyBytes: 268_435_456,
  /** Length of a lease's owner, in bytes of UTF-8. The key of a lease has the limit of an object id. */
  leaseOwnerBytes: 256,
  /** Shortest and longest lease, in seconds. */
  leaseMinSeconds: 1,
  leaseMaxSeconds: 86_400,
  /** Objects per claim, and the longest time that a claim waits for one. Proxies may end idle requests earlier. */
  claimObjects: 100,
  claimAgents: 64,
  newsNamespaces: 1_000,
  claimWaitSeconds: 240,
  /** Highest number of claims that an object counts. */
  attempts: 1_000_000_000,
  /** Length of a stream's content type, of a producer's id and of a `Stream-Seq`, in characters. */
  streamHeaderCharacters: 255,
  /** Producers per stream: the state keeps the position of each. */
  streamProducers: 10_000,
  /** Streams whose data a fork can consist of. */
  streamForks: 32,
  /** Data per response of a stream, and the appends that it may consist of. */
  streamPageBytes: 1_048_576,
  streamPageAppends: 4_096,
  /** Operations on streams that one command combines. */
  streamOperations: 1_024,
  /** Unfinished runs of a thread. Each write of its queue stores all their ids again. */
  threadRuns: 1_000,
  /** Levels of children below a run that a client has sent, and all its descendants. */
  runDepth: 16,
  runDescendants: 1_000,
  /** Sleeps of a run that are not over. */
  runSleeps: 1_000,
  /** Messages that one `receive` takes. */
  takenMessages: 256,
  /** Takes that one end of a run gives back. */
  unreadTakes: 8,
  /** Sends in one batch, and the runs that they may interrupt. */
  batchSends: 64,
  batchInterruptedRuns: 128,
  /** Triggers of a namespace that are not paused. Each change is compared with every filter. */
  triggerSchedules: 1_000_000,
  triggerFilters: 100,
  /** Size of the definition of a trigger, as JSON. Each firing stores it again. */
  triggerBytes: 65_536,
  /** The most firings in one command. The commits of other clients wait for it. */
  triggerFirings: 16,
  /** The highest count of the missed times of a schedule. */
  triggerMissed: 1_000,
  /** Default of `max_runs_per_hour` for a filter. */
  triggerRunsPerHourDefault: 10_000,
  /** Permits of one namespace, and those that one request for work asks about. */
  runPermits: 1_000,
  /** Default time to live of a finished run (seven days), and the longest delay of a retry. */
  runRetentionSecondsDefault: 604_800,
  runRetryDelayMs: 300_000,
  /** Length of the error of a run, in characters. Longer ones are cut. */
  runErrorCharacters: 16_384,
  timelineErrorCharacters: 500,
  /** Tries of effects in one report. */
  runReportTries: 4_096,
  /** Reports in one request of a worker, their results in total, and the bytes by which it may exceed the limit of a body. */
  runReports: 1_024,
  runReportResults: 4_096,
  runReportExtraBytes: 262_144,
  /** Objects and bytes by which the events and results of accepted runs may exceed a quota. */
  runAllowanceObjects: 10_000,
  runAllowanceBytes: 67_108_864,
  /** Length of the text of a search, in characters. */
  searchTextCharacters: 8_192,
  searchHitsDefault: 10,
  /** Bytes of the objects that one search returns. */
  searchResultBytes: 8_388_608,
  vectorDimensions: 4_096,
  /** Voters per placement, and non-voting replicas per region. */
  placementReplicas: 9,
  /** Regions per placement. */
  placementRegions: 64,
  /** The different pools that one group serves. Every change of a namespace's runs is compared with each. */
  groupPools: 1_024,
} as const;

/** `[A-Za-z0-9][A-Za-z0-9._:/~-]*`, at most {@link LIMITS.namespaceCharacters}. */
export const NAMESPACE_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._:/~-]{0,254}$/;
/** Prefix of the system's own namespaces, to which clients cannot write. */
export const RESERVED_NAMESPACE_PREFIX = 'admin://';
/** The namespace that a token needs for the `ADMIN` operation. */
export const ADMIN_NAMESPACE = 'admin://global';

/** Whether a namespace has this name, or matches it as a pattern such as `t/eu/*`. No pattern matches a reserved one. */
export function matchesName(name: string, ns: string): boolean {
  if (!name.endsWith('*')) return ns === name;
  return ns.startsWith(name.slice(0, -1)) && !ns.startsWith(RESERVED_NAMESPACE_PREFIX);
}

/** An exact namespace, or all whose names begin with `text`. */
export interface NamespacePattern {
  readonly text: string;
  readonly isPrefix: boolean;
}

export function matchesPattern(ns: string, patterns: readonly NamespacePattern[]): boolean {
  return patterns.some(({ text, isPrefix }) => (isPrefix ? ns.startsWith(text) : ns === text));
}
