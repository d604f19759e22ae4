import { hash, randomBytes, randomUUID } from 'node:crypto';
import type { GroupId, LogIndex, MemberId } from '#contracts';

/** Names a history: one unbroken sequence of a cluster's writes. A data folder that was put back begins another one. */
export interface HistoryName {
  readonly clusterId: string;
  /** {@link FIRST_HISTORY}, or a higher number with a random suffix. */
  readonly history: string;
}

/** Names one group's part of a named snapshot. */
export interface SnapshotName {
  readonly snapshotId: string;
  readonly createdMs: number;
  /** Log index of the part's state. */
  readonly index: LogIndex;
}

/** Names the objects that one purge of a namespace writes. Later revisions sort higher; uploads have the empty one. */
export type Revision = string;

/** A completed purge of a namespace from the backup of a group. Its keys have the older word, `removals`. */
export interface Purge {
  readonly revision: Revision;
  /** The last entry that it covers. */
  readonly before: LogIndex;
  /** See {@link nameDigest}. Empty if the markers of the purge are lost. */
  readonly nsDigest: string;
}

/** Records that a process of a member uploads to a history. */
export interface Claim {
  /** The name of the member's checkpoint. */
  readonly node: string;
  readonly member: MemberId;
  readonly processId: string;
}

export const FIRST_HISTORY = '1';

/** Decimal numbers of equal length sort as text. */
const DIGITS = 16;
const REVISION_DIGITS = 8;
const padded = (value: number, digits = DIGITS): string => String(value).padStart(digits, '0');
const suffix = (revision: Revision): string => (revision === '' ? '' : `.r${revision}`);
const randomHex = (bytes: number): string => randomBytes(bytes).toString('hex');
const nameInKey = (node: string): string => node.replace('/', '~');

/** The random part separates the histories that two copies of a data folder begin at the same time. */
export const historyAfter = (histories: readonly string[]): string =>
  `${Math.max(...histories.map((history) => parseInt(history, 10))) + 1}-${randomHex(4)}`;

/** Sorts histories by the order in which they began. */
export const compareHistories = (left: string, right: string): number =>
  parseInt(left, 10) - parseInt(right, 10) || left.localeCompare(right);

/** The random part separates the objects of two nodes that work at the same time. */
export function revisionAfter(purges: readonly Purge[]): Revision {
  const numbers = purges.map(({ revision }) => Number(revision.slice(0, REVISION_DIGITS)));
  return padded(Math.max(0, ...numbers) + 1, REVISION_DIGITS) + randomHex(4);
}

export const newProcessId = (): string => randomHex(8);

/** Stands for a namespace in a key, which can't contain every character of a name. */
export const nameDigest = (ns: string): string => hash('sha256', ns, 'hex').slice(0, 32);

/** The **root** of a history is the folder with which all of its keys begin. */
export const rootOf = ({ clusterId, history }: HistoryName): string =>
  history === FIRST_HISTORY ? clusterId : `${clusterId}/history-${history}`;

export const groupPrefix = (root: string, group: GroupId): string => `${root}/group-${group}/`;

export const logPrefix = (root: string, group: GroupId): string => `${groupPrefix(root, group)}log/`;

/** Sorts after the keys of the segments that end at or before an entry, and before all others. */
export const keyAfterEntry = (root: string, group: GroupId, index: LogIndex): string =>
  logPrefix(root, group) + padded(index + 1);

/** Key of the entries `first` to `last` of a group's log. */
export const segmentKey = (
  root: string,
  group: GroupId,
  first: LogIndex,
  last: LogIndex,
  revision: Revision = '',
): string => `${logPrefix(root, group)}${padded(last)}-${padded(first)}${suffix(revision)}`;

/** Key of piece `at` (from 0) of the `count` pieces of a snapshot's part. */
export const pieceKey = (
  root: string,
  group: GroupId,
  { snapshotId, createdMs, index, revision = '' }: SnapshotName & { readonly revision?: Revision },
  at: number,
  count: number,
): string =>
  `${groupPrefix(root, group)}snapshots/${padded(index)}-${createdMs}-${snapshotId}${suffix(revision)}/${padded(at)}-${count}`;

export const checkpointsPrefix = (root: string): string => `${root}/checkpoints/`;

/** Key of a node's {@link Checkpoint}. */
export const checkpointKey = (root: string, node: string): string =>
  checkpointsPrefix(root) + nameInKey(node);

export const claimsPrefix = (root: string, node: string): string => `${root}/writers/${nameInKey(node)}/`;

export const claimKey = (root: string, { node, member, processId }: Claim): string =>
  `${claimsPrefix(root, node)}${member}-${processId}`;

/** Purges are among the checkpoints, because releases without revisions read all of those, and refuse this one. */
export const purgesPrefix = (root: string, group: GroupId): string =>
  `${checkpointsPrefix(root)}~group-${group}-`;

/** The second marker stays if the folder of the checkpoints is lost. */
export function purgeKeys(root: string, group: GroupId, purge: Purge): readonly string[] {
  const name = `${purge.revision}-${padded(purge.before)}-${purge.nsDigest}`;
  return [purgesPrefix(root, group) + name, `${groupPrefix(root, group)}removals/${name}`];
}

/** The marker of a later history is among the checkpoints of the first one, so that releases without histories refuse it. */
export const historyMarkerKey = ({ clusterId, history }: HistoryName): string =>
  `${checkpointsPrefix(clusterId)}~history-${history}`;

const PLACEHOLDER = `group-0/snapshots/${padded(0)}-1-histories/${padded(0)}-1`;

/** Those releases only read the checkpoints of a cluster with a base. This key counts as one when the first history is gone. */
export const placeholderKey = (clusterId: string): string => `${clusterId}/${PLACEHOLDER}`;

/** Key under which an object is written to a folder before it gets its name. A crash can leave it there. */
export const unfinishedKey = (key: string): string => `${key}.${randomUUID()}.tmp`;

type OfGroup = { readonly group: GroupId; readonly revision: Revision } & (
  | { readonly kind: 'unfinished' }
  | ({ readonly kind: 'purge' } & Purge)
  | { readonly kind: 'segment'; readonly first: LogIndex; readonly last: LogIndex }
  | ({ readonly kind: 'piece'; readonly at: number; readonly count: number } & SnapshotName)
);

type OfHistory =
  | { readonly kind: 'checkpoint' }
  | ({ readonly kind: 'claim' } & Claim)
  | { readonly kind: 'historyMarker'; readonly marked: string }
  | OfGroup;

export type ParsedKey = HistoryName & OfHistory;

const HISTORY = String.raw`history-(\d{1,9}-[0-9a-f]{8})`;
const NODE = String.raw`([A-Za-z0-9][\w.~-]*)`;
const PURGE_NAME = String.raw`([0-9a-f]{16})-(\d{16})-([0-9a-f]{32})`;
const PART_FOLDER = String.raw`(\d{16})-(\d{1,16})-([A-Za-z0-9][A-Za-z0-9-]*)(?:\.r([0-9a-f]{16}))?`;

const IN_HISTORY = new RegExp(`^([0-9a-f]+)(?:/${HISTORY})?(?:/(.+))?$`);
const CHECKPOINT = new RegExp(`^checkpoints/${NODE}$`);
const HISTORY_MARKER = new RegExp(`^checkpoints/~${HISTORY}$`);
const CLAIM = new RegExp(String.raw`^writers/${NODE}/(\d{1,16})-([0-9a-f]{16})$`);
const PURGE = new RegExp(
  String.raw`^(?:checkpoints/~group-(\d{1,10})-|group-(\d{1,10})/removals/)${PURGE_NAME}$`,
);
const SEGMENT = /^group-(\d{1,10})\/log\/(\d{16})-(\d{16})(?:\.r([0-9a-f]{16}))?$/;
const PIECE = new RegExp(String.raw`^group-(\d{1,10})/snapshots/${PART_FOLDER}/(\d{16})-(\d{1,16})$`);
const UNFINISHED = /^(.+)\.[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\.tmp$/;
const FOLDER = new RegExp(
  String.raw`^(?:checkpoints|writers(?:/${NODE})?|group-\d{1,10}(?:/(?:log|removals|snapshots(?:/${PART_FOLDER})?))?)$`,
);

const indexOf = (digits: string | undefined): LogIndex => Number(digits) as LogIndex;
const groupOf = (digits: string | undefined): GroupId => Number(digits) as GroupId;

/** Whether a folder can contain keys of a backup. Others are never read: `lost+found`, for example, needs root. */
export function isBackupFolder(folder: string): boolean {
  const [, clusterId, , inner] = IN_HISTORY.exec(folder) ?? [];
  return clusterId !== undefined && (inner === undefined || FOLDER.test(inner));
}

/** Returns `undefined` for a key that is not part of a backup. */
export function parseKey(key: string): ParsedKey | undefined {
  const [, clusterId, history = FIRST_HISTORY, name] = IN_HISTORY.exec(key) ?? [];
  if (clusterId === undefined || name === undefined) return undefined;
  const parsed = parseName(name);
  return parsed && { clusterId, history, ...parsed };
}

function parseName(name: string): OfHistory | undefined {
  const [, finished] = UNFINISHED.exec(name) ?? [];
  if (finished !== undefined) {
    const object = parseObjectName(finished);
    return object && { kind: 'unfinished', group: object.group, revision: '' };
  }
  if (CHECKPOINT.test(name)) return { kind: 'checkpoint' };
  const [, marked] = HISTORY_MARKER.exec(name) ?? [];
  if (marked !== undefined) return { kind: 'historyMarker', marked };
  const [, node, member, processId = ''] = CLAIM.exec(name) ?? [];
  if (node !== undefined) return { kind: 'claim', node, member: Number(member) as MemberId, processId };
  return parseObjectName(name);
}

function parseObjectName(name: string): OfGroup | undefined {
  const segment = SEGMENT.exec(name);
  if (segment !== null) {
    const [, group, last, first, revision = ''] = segment;
    return { kind: 'segment', group: groupOf(group), first: indexOf(first), last: indexOf(last), revision };
  }
  const purge = PURGE.exec(name);
  if (purge !== null) {
    const [, amongCheckpoints, inGroup, revision = '', before, nsDigest = ''] = purge;
    const group = groupOf(amongCheckpoints ?? inGroup);
    return { kind: 'purge', group, revision, before: indexOf(before), nsDigest };
  }
  const piece = name === PLACEHOLDER ? null : PIECE.exec(name);
  if (piece === null) return undefined;
  const [, group, index, createdMs, snapshotId = '', revision = '', at, count] = piece;
  return {
    kind: 'piece',
    group: groupOf(group),
    snapshotId,
    revision,
    index: indexOf(index),
    createdMs: Number(createdMs),
    at: Number(at),
    count: Number(count),
  };
}
