/** Branded identifiers. A brand costs nothing at run time and prevents a term from being passed as an index. */
declare const brand: unique symbol;
type Branded<Base, Name extends string> = Base & { readonly [brand]: Name };

/** A Raft term, from 0 (none yet) to below 2^53. */
export type Term = Branded<number, 'Term'>;
/** An index in one group's Raft log, below 2^53. 0 is the position before the first entry. */
export type LogIndex = Branded<number, 'LogIndex'>;
/** A commit position: orders the committed changes of one group, as clients see it. Starts at 1; below 2^53. */
export type CommitSeq = Branded<number, 'CommitSeq'>;
/** The id of a Raft member: 1 or more, never reused within a cluster. 0 means no member. */
export type MemberId = Branded<number, 'MemberId'>;
/** The id of a replication group, on the wire and in the log. 0 is the meta group; below 2^32. */
export type GroupId = Branded<number, 'GroupId'>;
/** The name that the operator gave a node, for example `node-1`. */
export type NodeName = Branded<string, 'NodeName'>;

export const NO_MEMBER = 0 as MemberId;
export const META_GROUP = 0 as GroupId;

export const term = (value: number): Term => checked(value, 'term') as Term;
export const logIndex = (value: number): LogIndex => checked(value, 'log index') as LogIndex;
export const commitSeq = (value: number): CommitSeq => checked(value, 'commit sequence') as CommitSeq;
export const memberId = (value: number): MemberId => checked(value, 'member id') as MemberId;
export const groupId = (value: number): GroupId => {
  if (value > 0xffff_ffff) throw new RangeError(`group id out of range: ${value}`);
  return checked(value, 'group id') as GroupId;
};

/** Larger numbers would be rounded silently. They are always a programming error, never bad data. */
function checked(value: number, name: string): number {
  if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`${name} out of range: ${value}`);
  return value;
}

/** Ensures that a command is executed at most once, even if a client sends it repeatedly. */
export interface IdempotencyKey {
  readonly key: string;
  /** A digest of the request, at most 64 characters. The same key with another digest is rejected. */
  readonly fingerprint: string;
}

/** Rejects a write unless the lease is held with this fencing token. */
export interface Fence {
  readonly key: string;
  readonly token: number;
}
