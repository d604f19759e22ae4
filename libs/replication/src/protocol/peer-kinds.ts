/**
 * Kinds of frames between nodes. The numbers are part of the protocol (see FORMAT.md). Nodes reject kinds that they do
 * not support.
 */
export const PeerKind = {
  /** One way: the Raft messages of one turn, for any groups. */
  raft: 1,
  /** Requests. */
  write: 16,
  read: 17,
  status: 18,
  transfer: 19,
  snapshotChunk: 20,
  /** For watchers on a node without a replica: the next changes, and the state page by page. */
  changes: 21,
  /** The nodes that the receiver has documents of, for a node that has lost contact with the meta group. */
  nodes: 22,
  scan: 23,
  /** Rows of a namespace that is being moved to the requesting node's group. */
  namespaceRows: 26,
  /** The receiver's part of a group in a named snapshot. */
  snapshotPart: 28,
  /** The wall clock of the receiver. */
  time: 29,
  /** A claim, which may wait for objects at the leader, and the end of such a wait: its client has gone. */
  claim: 30,
  endClaim: 31,
  /** Requests of nodes that are not members yet. */
  form: 32,
  join: 33,
  /** For a node that no member accepts: whether it was removed. */
  standing: 34,
  /** For an erasure: its leader has a node rewrite its named snapshots, and the node reads the filter and the marks. */
  rewriteSnapshots: 35,
  erasureFilter: 36,
  /** From a member that doesn't reach its leader, to a voter that does. */
  takeOver: 37,
  /** The size of a copy, from a node that holds its data; and room for it on the receiver's disk. */
  copySize: 40,
  room: 41,
  /** Before a named snapshot, the receiver reserves its room; afterwards it learns which groups have not named it. */
  snapshotRoom: 44,
  snapshotNamed: 45,
  /** An operator's request to delete a named snapshot. */
  snapshotDeletion: 46,
  /** Bytes of a series of `snapshotChunk` or `namespaceRows` responses. */
  downloadRange: 48,
  /** Polls for pools of workers: the namespaces whose turn is next, and the stops and outcomes of runs. */
  runOffers: 52,
  runNews: 53,
  /** For a launcher of workers: all namespaces with due runs. */
  dueNamespaces: 54,
} as const;
export type PeerKind = (typeof PeerKind)[keyof typeof PeerKind];

/** Requests that are accepted from nodes that are not members yet, or no longer. */
export const KINDS_BEFORE_MEMBERSHIP: readonly number[] = [PeerKind.form, PeerKind.join, PeerKind.standing];
