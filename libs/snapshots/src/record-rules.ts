import type { SnapshotPart, SnapshotRecord } from '#replication';

/**
 * Validates records that come from a file. A valid checksum does not make a file trustworthy: an exported snapshot may
 * come from any source, and its ids and group numbers become file names.
 */
const SNAPSHOT_ID = /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/;
const DIGEST = /^[0-9a-f]{64}$/;
const PRINTABLE = /^[^\p{Cc}\p{Cf}]{1,255}$/u;
const LARGEST_GROUP = 0xffff_ffff;
/** The latest time that a `Date` can represent. */
const LAST_MS = 8_640_000_000_000_000;

/** Throws when the record has a value that no node writes. */
export function expectRecord(record: SnapshotRecord): void {
  const { snapshotId, createdMs, clusterId, node, parts, missing = [], shardGroups = [] } = record;
  expectSnapshotId(snapshotId);
  expectNumber('createdMs', createdMs, LAST_MS);
  expectNumber('node.member', node.member);
  for (const text of [clusterId, node.name, node.region]) {
    if (typeof text !== 'string' || !PRINTABLE.test(text))
      throw new Error('a name contains unprintable characters');
  }
  for (const part of parts) {
    expectPart(part);
    expectNumber('bytes', part.bytes);
    if (part.revision !== undefined) expectNumber('revision', part.revision);
    if (part.asOfMs !== undefined) expectNumber('asOfMs', part.asOfMs, LAST_MS);
  }
  for (const group of [...missing, ...shardGroups]) expectNumber('group', group, LARGEST_GROUP);
  expectDistinct([...parts.map(({ group }) => group), ...missing]);
}

export function expectSnapshotId(snapshotId: string): void {
  if (typeof snapshotId !== 'string' || !SNAPSHOT_ID.test(snapshotId)) throw new Error('invalid snapshot id');
}

export function expectPart(part: Omit<SnapshotPart, 'bytes'>): void {
  expectNumber('group', part.group, LARGEST_GROUP);
  for (const name of ['index', 'term', 'commitSeq', 'rows'] as const) expectNumber(name, part[name]);
  if (part.checkpoint !== undefined) expectNumber('checkpoint.generation', part.checkpoint.generation);
  if (part.checkpoint !== undefined && part.digest === '') return;
  if (typeof part.digest !== 'string' || !DIGEST.test(part.digest)) throw new Error('invalid digest');
}

export function expectDistinct(values: readonly (string | number)[]): void {
  if (new Set(values).size < values.length) throw new Error('duplicate snapshot id or group');
}

function expectNumber(name: string, value: number, largest = Number.MAX_SAFE_INTEGER): void {
  if (!Number.isSafeInteger(value) || value < 0 || value > largest) throw new Error(`invalid ${name}`);
}
