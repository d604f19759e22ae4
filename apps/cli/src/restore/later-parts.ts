import type { SnapshotPart, SnapshotRecord } from '#replication';
import type { LogReader } from '#wal';
import type { LocatedPart } from '../data/check-parts';

/** Whether the log has all entries after the part. */
export function continuesFrom({ group, index, term, revision }: SnapshotPart, reader: LogReader): boolean {
  if (revision !== undefined) return false;
  const log = reader.groups.get(group);
  if (log === undefined || log.floorIndex > index || log.lastIndex < index) return false;
  if (log.floorIndex === index) return log.floorTerm === term;
  for (const entry of reader.entries(group, index)) return entry.term === term;
  return false;
}

/**
 * Completes a snapshot for a restore of the whole log. While one group is corrupt, the others continue to take snapshots
 * and trim their logs. Each of them therefore starts from a later, incomplete snapshot if its log requires that.
 */
export async function withLaterParts(
  record: SnapshotRecord,
  all: readonly SnapshotRecord[],
  reader: LogReader,
): Promise<SnapshotRecord> {
  const { isComplete } = await import('#replication');
  const parts = new Map(record.parts.map((part): [number, LocatedPart] => [part.group, part]));
  const later = all.filter(
    ({ clusterId, createdMs }) => clusterId === record.clusterId && createdMs > record.createdMs,
  );
  for (const other of later.filter((other) => !isComplete(other)).toReversed()) {
    for (const part of other.parts) {
      const known = parts.get(part.group);
      const isNeeded = known ? !continuesFrom(known, reader) : !record.missing?.includes(part.group);
      const isUsable = !part.isCorrupt && !part.isOutvoted && continuesFrom(part, reader);
      if (isNeeded && isUsable) parts.set(part.group, { ...part, snapshotId: other.snapshotId });
    }
  }
  return { ...record, parts: [...parts.values()] };
}
