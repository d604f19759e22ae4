import { gunzipSync, gzipSync } from 'node:zlib';
import { EntryKind, type LogIndex, type Term } from '#contracts';
import { decodeRecordedRows, encodeRecordedRows } from '#state-machine';
import { BackupFormatUnsupported } from './errors';
import { decodeSegment, encodeSegment, entryTime } from './segment';

const GOLDEN = '41534c4f4702' + '0702000f' + 'ff00' + '000000000400' + '01' + '0110' + '0161' + '0111';

/** Goal: the bytes of FORMAT.md don't change unnoticed, and each release refuses the versions that it can't read. */
test('a segment with recorded rows has version 2, and a newer one is not taken for corruption', async () => {
  const rows = {
    puts: [[Uint8Array.of(0x10), Uint8Array.of(0x61)] as const],
    deletes: [Uint8Array.of(0x11)],
  };
  const entry = {
    index: 7 as LogIndex,
    term: 2 as Term,
    kind: EntryKind.normal,
    data: encodeRecordedRows(rows, 1_024),
  };
  expect(gunzipSync(await encodeSegment([entry])).toString('hex')).toBe(GOLDEN);
  expect(gunzipSync(await encodeSegment([{ ...entry, data: Uint8Array.of(1) }]))[5]).toBe(1);

  const [read] = await decodeSegment(gzipSync(Buffer.from(GOLDEN, 'hex')), 'key');
  const { puts, deletes } = decodeRecordedRows(read!.data);
  expect([entryTime(read!), ...[...puts.flat(), ...deletes].map((bytes) => bytes[0])]).toEqual([
    1_024, 0x10, 0x61, 0x11,
  ]);
  await expect(decodeSegment(gzipSync('ASLOG\x03'), 'key')).rejects.toThrow(BackupFormatUnsupported);
});
