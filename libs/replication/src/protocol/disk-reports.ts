import { describeBytes, type GroupId } from '#contracts';

/** The kinds of work that copy data, with their names in messages. */
const COPY_WORK = {
  move: 'the move',
  fork: 'the fork',
  merge: 'the merge',
  rewind: 'the rewind',
  erasure: 'the erasure',
  snapshot: 'the snapshot',
  catch_up: 'the copy of a replica',
  index: 'the index',
  shards: 'the change of SHARDS',
} as const;

export type CopyWork = keyof typeof COPY_WORK;

/** Identifies a copy. */
export interface CopyName {
  readonly work: CopyWork;
  readonly group?: GroupId | undefined;
  /** Only namespaces with settings are named, because every node already has their names. */
  readonly ns?: string | undefined;
}

/** A copy that waits for room on a node's disk, or that was refused in the last seconds. */
export interface DiskWait extends CopyName {
  readonly missingBytes: number;
}

/** The same, with the name of that node. */
export interface Shortage extends DiskWait {
  readonly node: string;
}

/** The account of a disk, as one shard reports it. The shards of a node report the same free space. */
export interface DiskStatus {
  readonly freeBytes: number;
  /** With less free space, this shard refuses writes. */
  readonly marginBytes: number;
  /** The room that the copies of this shard have reserved and not used yet. */
  readonly reservedBytes: number;
  readonly waits: readonly DiskWait[];
}

/** For example: `the move needs 1.5 GiB more free disk space on node-2`. */
export function describeShortage({ work, node, missingBytes }: Shortage): string {
  return `${COPY_WORK[work]} needs ${describeBytes(missingBytes)} more free disk space on ${node}`;
}
