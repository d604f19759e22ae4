import type { EntryKind, GroupId, HardState, LogEntry, LogIndex, Term } from '#contracts';
import type { Disk } from './disk';
import { hardStateOf } from './hard-state';
import { type GroupEnd, readLogEnd } from './log-end';
import { SegmentReader } from './log-scan';
import {
  emptyHeader,
  PREAMBLE_BYTES,
  RECORD_ALIGNMENT_BYTES,
  RECORD_HEADER_BYTES,
  recordBytes,
  type RecordHeader,
  RecordKind,
} from './record';
import { segmentNames, segmentSequence } from './segment';

type EntryId = Omit<GroupEnd, 'group'>;

/** A valid record of an entry, or of a floor. */
interface Found {
  readonly term: Term;
  /** The number of gaps in the log before the record. */
  readonly gaps: number;
  readonly read?: () => LogEntry;
}

/** The readable records of one group. */
export class SalvagedGroup {
  /** The last one that is readable; a later one may be lost. */
  hardState: HardState | undefined;
  /** The last entry that the log is known to have had, readable or not. */
  last: EntryId = { index: 0 as LogIndex, term: 0 as Term };
  private readonly found = new Map<number, Found>();

  /**
   * Yields the readable entries that follow an applied one. Lost records may have replaced entries, so two entries count
   * as consecutive only if one leader created both, or if no record is lost between them (Log Matching).
   */
  *entriesAfter(applied: EntryId): Generator<LogEntry, void> {
    const own = this.found.get(applied.index);
    let before = own?.term === applied.term ? own : { term: applied.term, gaps: -1 };
    for (let index = applied.index + 1; ; index++) {
      const next = this.found.get(index);
      if (next?.read === undefined || (next.term !== before.term && next.gaps !== before.gaps)) return;
      yield next.read();
      before = next;
    }
  }

  take({ kind, index, term }: EntryId & Pick<RecordHeader, 'kind'>, found: Omit<Found, 'term'>): void {
    const isLast = kind === RecordKind.entry || kind === RecordKind.reset || index > this.last.index;
    if (isLast) {
      for (let replaced = this.last.index; replaced > index; replaced--) this.found.delete(replaced);
      this.last = { index, term };
    }
    if (kind !== RecordKind.floor || !this.found.has(index)) this.found.set(index, { term, ...found });
  }
}

/** The readable part of a corrupt log. Its files stay open until `close`. */
export interface SalvagedLog {
  readonly groups: ReadonlyMap<GroupId, SalvagedGroup>;
  close(): void;
}

/** Reads all valid records of the log in `dir`, also those behind corrupt ones, and changes nothing. */
export function salvageLog(dir: string, disk: Disk): SalvagedLog {
  const groups = new Map<GroupId, SalvagedGroup>();
  const groupOf = (id: GroupId): SalvagedGroup =>
    groups.get(id) ?? groups.set(id, new SalvagedGroup()).get(id)!;
  let end = readLogEnd(disk, dir);
  /** The recorded end corrects the results of the records before it. */
  const passEnd = (sequence: number): void => {
    if (end === undefined || sequence < end.nextSequence) return;
    const held = new Set(end.groups.map(({ group }) => group));
    for (const id of groups.keys()) if (!held.has(id)) groups.delete(id);
    for (const { group, index, term } of end.groups) groupOf(group).last = { index, term };
    end = undefined;
  };
  const segments = segmentNames(disk, dir).map((name) => ({
    name,
    file: disk.open(`${dir}/${name}`, 'read'),
  }));
  let [gaps, nextSequence] = [0, 0];
  for (const { name, file } of segments) {
    const reader = new SegmentReader(file);
    for (const [offset, header] of validRecords(reader, segmentSequence(name) ?? 0)) {
      passEnd(header.sequence);
      if (header.sequence !== nextSequence) gaps++;
      nextSequence = header.sequence + 1;
      const [group, index, term] = [header.group as GroupId, header.index as LogIndex, header.term as Term];
      const { kind, entryKind, payloadBytes } = header;
      const read = (): LogEntry => {
        const data = new Uint8Array(payloadBytes);
        file.read(data, offset + RECORD_HEADER_BYTES);
        return { term, index, kind: entryKind as EntryKind, data };
      };
      if (kind === RecordKind.forget) groups.delete(group);
      else if (kind === RecordKind.hardState) groupOf(group).hardState = hardStateOf(header, read().data);
      else if (kind === RecordKind.entry || kind === RecordKind.copy)
        groupOf(group).take({ kind, index, term }, { gaps, read });
      else if (kind === RecordKind.reset || kind === RecordKind.floor)
        groupOf(group).take({ kind, index, term }, { gaps });
    }
  }
  passEnd(Infinity);
  return { groups, close: () => segments.forEach(({ file }) => file.close()) };
}

/** Yields each record with a valid checksum and a possible sequence. The header is valid until the next one. */
function* validRecords(
  reader: SegmentReader,
  firstSequence: number,
): Generator<readonly [offset: number, header: RecordHeader], void> {
  const header = emptyHeader();
  const endOfData = reader.endOfData(0);
  let [sequence, end] = [firstSequence, PREAMBLE_BYTES];
  for (let offset = end; offset < endOfData;) {
    const lostRecords = reader.header(offset, header) ? header.sequence - sequence : -1;
    if (
      lostRecords < 0 ||
      lostRecords * RECORD_HEADER_BYTES > offset - end ||
      !reader.record(offset, header)
    ) {
      offset += RECORD_ALIGNMENT_BYTES;
      continue;
    }
    yield [offset, header];
    sequence = header.sequence + 1;
    end = offset += recordBytes(header.payloadBytes);
  }
}
