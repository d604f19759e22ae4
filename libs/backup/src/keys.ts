import { hash, randomBytes } from 'node:crypto';
import type { GroupId, LogIndex } from '#contracts';

/** Names one group's part of a named snapshot. */
export interface SnapshotName {
  readonly snapshotId: string;
  readonly createdMs: number;
  /** Log index of the part's state. */
  readonly index: LogIndex;
}

/** Names the objects that one removal of a namespace writes. Later revisions sort higher; uploads have the empty one. */
export type Revision = string;

/** A completed removal of a namespace from the backup of a group. */
export interface Removal {
  readonly revision: Revision;
  /** The last entry that it covers. */
  readonly before: LogIndex;
  /** See {@link nameDigest}. */
  readonly nsDigest: string;
}

/** The end of the name of a file that is being written to a folder, or that a crash has left there. */
export const UNFINISHED = '.tmp';

/** Decimal numbers of equal length sort as text. */
const DIGITS = 16;
const REVISION_DIGITS = 8;
const padded = (value: number, digits = DIGITS): string => String(value).padStart(digits, '0');
const suffix = (revision: Revision): string => (revision === '' ? '' : `.r${revision}`);

/** The random part separates the objects of two nodes that work at the same time. */
export const revisionAfter = (removals: readonly Removal[]): Revision =>
  padded(removals.length + 1, REVISION_DIGITS) + randomBytes(4).toString('hex');

/** Stands for a namespace in a key, which can't contain every character of a name. */
export const nameDigest = (ns: string): string => hash('sha256', ns, 'hex').slice(0, 32);

/** Key of the entries `first` to `last` of a group's log. */
export const segmentKey = (
  clusterId: string,
  group: GroupId,
  first: LogIndex,
  last: LogIndex,
  revision: Revision = '',
): string => `${clusterId}/group-${group}/log/${padded(last)}-${padded(first)}${suffix(revision)}`;

/** Key of piece `at` (from 0) of the `count` pieces of a snapshot's part. */
export const pieceKey = (
  clusterId: string,
  group: GroupId,
  { snapshotId, createdMs, index, revision = '' }: SnapshotName & { readonly revision?: Revision },
  at: number,
  count: number,
): string =>
  `${clusterId}/group-${group}/snapshots/${padded(index)}-${createdMs}-${snapshotId}${suffix(revision)}/${padded(at)}-${count}`;

/** Key of a node's {@link Checkpoint}. */
export const checkpointKey = (clusterId: string, node: string): string =>
  `${clusterId}/checkpoints/${node.replace('/', '~')}`;

/** Removals are among the checkpoints, because releases without revisions read all of those, and refuse this one. */
export const removalsPrefix = (clusterId: string, group: GroupId): string =>
  `${clusterId}/checkpoints/~group-${group}-`;

export const removalKey = (
  clusterId: string,
  group: GroupId,
  { revision, before, nsDigest }: Removal,
): string => `${removalsPrefix(clusterId, group)}${revision}-${padded(before)}-${nsDigest}`;

export type ParsedKey = { readonly clusterId: string } & (
  | { readonly kind: 'checkpoint' }
  | ({ readonly group: GroupId; readonly revision: Revision } & (
      | { readonly kind: 'unfinished' }
      | ({ readonly kind: 'removal' } & Removal)
      | { readonly kind: 'segment'; readonly first: LogIndex; readonly last: LogIndex }
      | ({ readonly kind: 'piece'; readonly at: number; readonly count: number } & SnapshotName)
    ))
);

const CHECKPOINT = /^([0-9a-f]+)\/checkpoints\/[^/]+$/;
const REMOVAL = /^([0-9a-f]+)\/checkpoints\/~group-(\d{1,10})-([0-9a-f]{16})-(\d{16})-([0-9a-f]{32})$/;
const OF_GROUP = /^([0-9a-f]+)\/group-(\d{1,10})\/(.+)$/;
const SEGMENT = /^log\/(\d{16})-(\d{16})(?:\.r([0-9a-f]{16}))?$/;
const PIECE =
  /^snapshots\/(\d{16})-(\d{1,16})-([A-Za-z0-9][A-Za-z0-9-]*)(?:\.r([0-9a-f]{16}))?\/(\d{16})-(\d{1,16})$/;

const indexOf = (digits: string | undefined): LogIndex => Number(digits) as LogIndex;

/** Returns `undefined` for a key that is not part of a backup. */
export function parseKey(key: string): ParsedKey | undefined {
  const removal = REMOVAL.exec(key);
  if (removal !== null) {
    const [, clusterId = '', group, revision = '', before, nsDigest = ''] = removal;
    const rest = { revision, before: indexOf(before), nsDigest };
    return { kind: 'removal', clusterId, group: Number(group) as GroupId, ...rest };
  }
  const checkpoint = CHECKPOINT.exec(key);
  if (checkpoint !== null && !key.endsWith(UNFINISHED))
    return { kind: 'checkpoint', clusterId: checkpoint[1] as string };
  const [, clusterId, group, name = ''] = OF_GROUP.exec(key) ?? [];
  if (clusterId === undefined) return undefined;
  const owner = { clusterId, group: Number(group) as GroupId };
  if (name.endsWith(UNFINISHED)) return { kind: 'unfinished', revision: '', ...owner };
  const segment = SEGMENT.exec(name);
  if (segment !== null) {
    const [, last, first, revision = ''] = segment;
    return { kind: 'segment', first: indexOf(first), last: indexOf(last), revision, ...owner };
  }
  const piece = PIECE.exec(name);
  if (piece === null) return undefined;
  const [, index, createdMs, snapshotId = '', revision = '', at, count] = piece;
  return {
    ...{ kind: 'piece', snapshotId, revision, ...owner },
    ...{ index: indexOf(index), createdMs: Number(createdMs) },
    ...{ at: Number(at), count: Number(count) },
  };
}
