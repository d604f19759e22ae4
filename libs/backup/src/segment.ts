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

const compress = promisify(gzip);
const decompress = promisify(gunzip);

const hasRecordedRows = ({ kind, data }: LogEntry): boolean =>
  kind === EntryKind.normal && isRecordedRows(data);

/** Returns the time of an entry's command; 0 for other entries. */
export const entryTime = ({ kind, data }: LogEntry): number =>
  kind === EntryKind.normal && data.length > 0 ? commandTime(data) : 0;

/** Encodes consecutive entries of one group's log. */
export async function encodeSegment(entries: readonly LogEntry[]): Promise<Uint8Array> {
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
  return compress(writer.view(), { level: 1, strategy: await strategyFor(writer.view()) });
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
