import type { GroupId, HardState } from '#contracts';
import { type Disk, nodeDisk } from './disk';
import { LogCorruption, LogFormatUnsupported } from './errors';
import { LogScan, SegmentReader } from './log-scan';
import { emptyHeader, PREAMBLE_BYTES, readPreamble, recordBytes } from './record';
import { Replay } from './replay';

export interface VerifiedSegment {
  readonly name: string;
  readonly firstSequence: number;
  readonly records: number;
  /** Length of the valid records; the file may be longer. */
  readonly usedBytes: number;
  readonly sizeBytes: number;
}

export interface VerifiedGroup {
  readonly group: GroupId;
  readonly hardState: HardState;
  readonly floorIndex: number;
  readonly floorTerm: number;
  readonly lastIndex: number;
}

export type LogDamage =
  /** The result of a crash; the next start cuts it. */
  | { readonly kind: 'tornTail'; readonly segment: string; readonly offset: number; readonly bytes: number }
  | {
      readonly kind: 'corruption';
      readonly segment: string;
      readonly offset: number;
      readonly reason: string;
    }
  | { readonly kind: 'unsupportedVersion'; readonly segment: string; readonly version: number };

/** Result of an offline check. With damage, the segments and groups reflect the valid records up to it. */
export interface LogReport {
  readonly segments: readonly VerifiedSegment[];
  readonly groups: readonly VerifiedGroup[];
  readonly damage: LogDamage | undefined;
}

/** Reads the log in `dir` and changes nothing. Throws only errors of the disk, for example for a missing folder. */
export function verifyLog(dir: string, disk: Disk = nodeDisk): LogReport {
  const replay = new Replay();
  const scan = new LogScan(disk, dir, 'read', (segment, offset, header, payload) =>
    replay.visit(segment, offset, header, payload),
  );
  let damage: LogDamage | undefined;
  try {
    scan.run();
    replay.finish();
    const last = scan.segments.at(-1);
    if (scan.tornTail !== undefined && last !== undefined) {
      const { offset, endOffset } = scan.tornTail;
      damage = { kind: 'tornTail', segment: last.name, offset, bytes: endOffset - offset };
    }
  } catch (error) {
    damage = damageOf(error);
  } finally {
    scan.close();
  }
  return {
    segments: scan.segments.map(({ name, firstSequence, records, usedBytes, sizeBytes }) => ({
      name,
      firstSequence,
      records,
      usedBytes,
      sizeBytes,
    })),
    groups: [...replay.groups.values()].map((group) => ({
      group: group.id,
      hardState: group.hardState,
      floorIndex: group.floorIndex,
      floorTerm: group.floorTerm,
      lastIndex: group.lastIndex,
    })),
    damage,
  };
}

/**
 * Checks the file of an open log's segment, for as long as `isDue` accepts the offset. Yields after about `stepBytes`.
 * It opens the file by its name, because an open file outlasts its deletion.
 */
export function* verifySegment(
  disk: Disk,
  dir: string,
  name: string,
  stepBytes: number,
  isDue: (offset: number) => boolean,
): Generator<void, LogCorruption | undefined, void> {
  const header = emptyHeader();
  for (let offset = PREAMBLE_BYTES; isDue(offset); yield) {
    if (!disk.list(dir).includes(name)) return new LogCorruption(name, 0, 'the segment is missing');
    const file = disk.open(`${dir}/${name}`, 'read');
    try {
      const reader = new SegmentReader(file, stepBytes);
      const preamble = offset === PREAMBLE_BYTES && reader.bytes(0, PREAMBLE_BYTES);
      if (preamble !== false && (preamble && readPreamble(preamble)) === undefined)
        return new LogCorruption(name, 0, 'the segment has no valid preamble');
      for (
        const end = offset + stepBytes;
        offset < end && isDue(offset);
        offset += recordBytes(header.payloadBytes)
      )
        if (!reader.record(offset, header))
          return new LogCorruption(name, offset, 'no record with a valid checksum');
    } finally {
      file.close();
    }
  }
  return undefined;
}

function damageOf(error: unknown): LogDamage {
  if (error instanceof LogCorruption) {
    const { segment, offset, reason } = error;
    return { kind: 'corruption', segment, offset, reason };
  }
  if (error instanceof LogFormatUnsupported) {
    return { kind: 'unsupportedVersion', segment: error.segment, version: error.version };
  }
  throw error;
}
