import type { GroupId, LogIndex } from '#contracts';

/** Names one group's part of a named snapshot. */
export interface SnapshotName {
  readonly snapshotId: string;
  readonly createdMs: number;
  /** Log index of the part's state. */
  readonly index: LogIndex;
}

/** Decimal numbers of equal length sort as text. */
const DIGITS = 16;
const padded = (value: number): string => String(value).padStart(DIGITS, '0');

/** Key of the entries `first` to `last` of a group's log. */
export const segmentKey = (clusterId: string, group: GroupId, first: LogIndex, last: LogIndex): string =>
  `${clusterId}/group-${group}/log/${padded(last)}-${padded(first)}`;

/** Key of piece `at` (from 0) of the `count` pieces of a snapshot's part. */
export const pieceKey = (
  clusterId: string,
  group: GroupId,
  { snapshotId, createdMs, index }: SnapshotName,
  at: number,
  count: number,
): string =>
  `${clusterId}/group-${group}/snapshots/${padded(index)}-${createdMs}-${snapshotId}/${padded(at)}-${count}`;

/** Key of a node's {@link Checkpoint}. */
export const checkpointKey = (clusterId: string, node: string): string =>
  `${clusterId}/checkpoints/${node.replace('/', '~')}`;

export type ParsedKey = { readonly clusterId: string } & (
  | { readonly kind: 'checkpoint' }
  | { readonly kind: 'segment'; readonly group: GroupId; readonly first: LogIndex; readonly last: LogIndex }
  | ({
      readonly kind: 'piece';
      readonly group: GroupId;
      readonly at: number;
      readonly count: number;
    } & SnapshotName)
);

const CHECKPOINT = /^([0-9a-f]+)\/checkpoints\/[^/]+$/;
const SEGMENT = /^([0-9a-f]+)\/group-(\d{1,10})\/log\/(\d{16})-(\d{16})$/;
const PIECE =
  /^([0-9a-f]+)\/group-(\d{1,10})\/snapshots\/(\d{16})-(\d{1,16})-([A-Za-z0-9][A-Za-z0-9-]*)\/(\d{16})-(\d{1,16})$/;

/** Returns `undefined` for a key that is not part of a backup. */
export function parseKey(key: string): ParsedKey | undefined {
  const checkpoint = CHECKPOINT.exec(key);
  if (checkpoint !== null) return { kind: 'checkpoint', clusterId: checkpoint[1] as string };
  const segment = SEGMENT.exec(key);
  if (segment !== null) {
    const [, clusterId = '', group, last, first] = segment;
    return {
      ...{ kind: 'segment', clusterId, group: Number(group) as GroupId },
      ...{ first: Number(first) as LogIndex, last: Number(last) as LogIndex },
    };
  }
  const piece = PIECE.exec(key);
  if (piece === null) return undefined;
  const [, clusterId = '', group, index, createdMs, snapshotId = '', at, count] = piece;
  return {
    ...{ kind: 'piece', clusterId, group: Number(group) as GroupId, snapshotId },
    ...{ index: Number(index) as LogIndex, createdMs: Number(createdMs) },
    ...{ at: Number(at), count: Number(count) },
  };
}
