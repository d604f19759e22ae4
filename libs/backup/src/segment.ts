import { promisify } from 'node:util';
import { constants, gunzip, gzip } from 'node:zlib';
import { ByteReader, ByteWriter, commandTime } from '#codec';
import { EntryKind, type LogEntry, type LogIndex, type Term } from '#contracts';
import { isRecordedRows } from '#state-machine';
import { BackupCorruption, BackupFormatUnsupported } from './errors';

/** FORMAT.md specifies the bytes. Version 2 is only written where it is needed: for entries with recorded rows. */
const SEGMENT_VERSION = 2;
const MAGIC = Uint8Array.from([0x41, 0x53, 0x4c, 0x4f, 0x47]);
const FIRST_BYTES = 1024 * 1024;
const SAMPLE_BYTES = 128 * 1024;
/** The link to the previous entry is in the field MTIME of gzip's header (RFC 1952), which earlier releases ignore. */
const LINK_OFFSET = 4;
const NO_LINK = 0;

const compress = promisify(gzip);
const decompress = promisify(gunzip);

const hasRecordedRows = ({ kind, data }: LogEntry): boolean =>
  kind === EntryKind.normal && isRecordedRows(data);

/** False for a change of the configuration, and for the empty entry of a new leader. */
export const isCommand = ({ kind, data }: LogEntry): boolean => kind === EntryKind.normal && data.length > 0;

/** Returns the time of an entry's command; 0 for other entries. */
export const entryTime = (entry: LogEntry): number => (isCommand(entry) ? commandTime(entry.data) : 0);

/** The time of a command distinguishes it from the entry of another history, and a purge keeps it. */
const linkTo = (entry: LogEntry | undefined): number => (entry ? entryTime(entry) % 2 ** 32 : NO_LINK);

/** Encodes consecutive entries of one group's log, with a link to the entry before them if that is known. */
export async function encodeSegment(entries: readonly LogEntry[], previous?: LogEntry): Promise<Uint8Array> {
  const writer = new ByteWriter(FIRST_BYTES);
  writer.raw(MAGIC);
  writer.u8(entries.some(hasRecordedRows) ? SEGMENT_VERSION : 1);
  for (const { index, term, kind, data } of entries) {
    writer.varint(index);
    writer.varint(term);
    writer.u8(kind);
    writer.sized(data);
  }
  // The data of commands is mostly JSON, for which the fastest level is nearly as good as the others.
  const segment = await compress(writer.view(), { level: 1, strategy: await strategyFor(writer.view()) });
  segment.writeUInt32LE(linkTo(previous), LINK_OFFSET);
  return segment;
}

/** Returns false if a segment, which has these entries, was cut from a log with another entry in the place of `previous`. */
export function followsEntry(segment: Uint8Array, entries: readonly LogEntry[], previous: LogEntry): boolean {
  const shared = entries.find(({ index }) => index === previous.index);
  const link = shared
    ? linkTo(shared)
    : new DataView(segment.buffer, segment.byteOffset).getUint32(LINK_OFFSET, true);
  return link === NO_LINK || link === linkTo(previous);
}

/** Random text, such as embeddings in base64, has no repetitions. The search for them would take most of an upload's time. */
async function strategyFor(bytes: Uint8Array): Promise<number> {
  const { Z_DEFAULT_STRATEGY, Z_HUFFMAN_ONLY } = constants;
  if (bytes.length < 4 * SAMPLE_BYTES) return Z_DEFAULT_STRATEGY;
  const sample = bytes.subarray(bytes.length >> 1).subarray(0, SAMPLE_BYTES);
  const withSearch = await compress(sample, { level: 1 });
  const without = await compress(sample, { level: 1, strategy: Z_HUFFMAN_ONLY });
  return without.length <= withSearch.length ? Z_HUFFMAN_ONLY : Z_DEFAULT_STRATEGY;
}

/** Throws {@link BackupCorruption} if the object is not a segment. `key` is only for the message. */
export async function decodeSegment(bytes: Uint8Array, key: string): Promise<readonly LogEntry[]> {
  try {
    // gzip verifies the length and a CRC-32.
    const reader = new ByteReader(await decompress(bytes));
    const isSegment = reader.raw(MAGIC.length).every((byte, at) => byte === MAGIC[at]);
    const version = reader.u8();
    if (!isSegment) throw new Error('not a log segment');
    if (version > SEGMENT_VERSION) throw new BackupFormatUnsupported(key, version);
    const entries: LogEntry[] = [];
    while (reader.remaining > 0) {
      entries.push({
        index: reader.varint() as LogIndex,
        term: reader.varint() as Term,
        kind: reader.u8() as EntryKind,
        data: reader.sized(),
      });
    }
    return entries;
  } catch (cause) {
    if (cause instanceof BackupFormatUnsupported) throw cause;
    throw new BackupCorruption(key, (cause as Error).message, { cause });
  }
}
