/** The version of the rows in FORMAT.md, stored in the counters row. A state with a newer version is rejected. */
export const STATE_FORMAT_VERSION = 1;

/** The first byte of every key; see FORMAT.md, "Tables". */
export const Table = {
  counters: 0x01,
  namespaces: 0x02,
  namespaceNames: 0x03,
  ownerships: 0x04,
  erasureRound: 0x05,
  restores: 0x06,
  rules: 0x07,
  forgottenNames: 0x0a,
  heads: 0x10,
  versions: 0x11,
  changes: 0x12,
  commits: 0x13,
  typeIndex: 0x20,
  tagIndex: 0x21,
  fieldIndex: 0x22,
  expiryIndex: 0x23,
  fieldIndexes: 0x24,
  freeQueues: 0x25,
  runTimes: 0x26,
  runCounts: 0x27,
  runBackfill: 0x28,
  triggers: 0x29,
  triggerCounts: 0x2a,
  leases: 0x30,
  idempotencyRecords: 0x31,
  recordOrder: 0x32,
  recordTotals: 0x33,
  erasures: 0x34,
  erasureMarks: 0x35,
  erasureReceipts: 0x36,
  repairs: 0x37,
  drafts: 0x38,
  origins: 0x39,
  forkLinks: 0x3a,
  recordVersions: 0x3b,
  rewinds: 0x3e,
  rewindPlans: 0x3f,
  streams: 0x40,
  streamProducers: 0x41,
  streamData: 0x42,
  removedStreams: 0x43,
  timelines: 0x44,
} as const;

/**
 * All tables whose keys contain the namespace's number right after the table: everything that a namespace has, except
 * commits, expiry rows and the index of runs, which are derived from its other rows. A new table must be added here, or
 * moving a namespace leaves its rows behind.
 */
export const NAMESPACE_TABLES = [
  Table.heads,
  Table.versions,
  Table.changes,
  Table.typeIndex,
  Table.tagIndex,
  Table.fieldIndex,
  Table.fieldIndexes,
  Table.leases,
  // Before the records that its expiry row refers to, because rows are erased in this order.
  Table.recordTotals,
  Table.idempotencyRecords,
  Table.recordOrder,
  Table.recordVersions,
  Table.erasures,
  Table.erasureMarks,
  Table.erasureReceipts,
  Table.repairs,
  Table.streams,
  Table.streamProducers,
  Table.streamData,
  Table.removedStreams,
  Table.timelines,
  Table.origins,
  Table.forkLinks,
  Table.rewinds,
  Table.rewindPlans,
] as const;

/** The type of row that an expiry row refers to. */
export const ExpiryKind = {
  object: 1,
  lease: 2,
  idempotencyRecords: 3,
  notBefore: 4,
  stream: 5,
  removedStream: 6,
  repair: 7,
  draft: 9,
  runBackfill: 10,
} as const;
export type ExpiryKind = (typeof ExpiryKind)[keyof typeof ExpiryKind];

/** The first byte of a change row and of a version row. Changes of streams have no versions. */
export const ChangeKind = { put: 1, deleted: 2, expired: 3, streams: 4 } as const;

/** The value of rows whose key contains all data. */
export const NO_VALUE = new Uint8Array(0);

/** Thrown for a state that a newer program wrote. This program must not modify it. */
export class UnknownStateFormat extends Error {
  constructor(readonly version: number) {
    super(
      `the state has format version ${version}; this program reads versions up to ${STATE_FORMAT_VERSION}`,
    );
    this.name = 'UnknownStateFormat';
  }
}
