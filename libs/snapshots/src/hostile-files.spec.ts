import { crc32 } from 'node:zlib';
import type { GroupId } from '#contracts';
import type { SnapshotRecord } from '#replication';
import { SimDisk, sha256 } from '#testkit';
import { FOLDER, openOn, sampleState, take } from '../testing/sample';
import { partName } from './part-names';
import { SnapshotCorruption } from './errors';
import { exportSnapshot, readExported } from './export-file';
import { readPart } from './read-part';

const ID = 'snap-1';
const HEAD_BYTES = 16;

type Json = Record<string, unknown>;
type Change = (record: Json & { parts: Json[] }) => unknown;

/** Returns an exported snapshot with a modified manifest and a matching checksum. */
async function exported(change: (records: (Json & { parts: Json[] })[]) => unknown): Promise<SimDisk> {
  const disk = new SimDisk();
  disk.automatic = true;
  const record = await take(await openOn(disk), ID, [sampleState(3), sampleState(3)]);
  await exportSnapshot(disk, ({ group }) => [disk.contents(`${FOLDER}/${partName(ID, group)}`)], record, {
    folder: FOLDER,
    name: 'valid',
  });
  const valid = Buffer.from(disk.contents(`${FOLDER}/valid`));
  const end = HEAD_BYTES + valid.readUInt32BE(12);
  const text = valid.toString('utf8', HEAD_BYTES, end);
  const manifest = JSON.parse(text.slice(text.indexOf('\n'))) as { snapshots: (Json & { parts: Json[] })[] };
  change(manifest.snapshots);
  const body = JSON.stringify(manifest);
  const head = `agentstate-snapshots 1 ${crc32(body).toString(16).padStart(8, '0')}\n`;
  const changed = Buffer.from(head + body);
  valid.writeUInt32BE(changed.length, 12);
  disk.place(
    `${FOLDER}/changed`,
    Buffer.concat([valid.subarray(0, HEAD_BYTES), changed, valid.subarray(end)]),
  );
  return disk;
}

/** Goal: untrusted names and numbers are validated before they are used in a path or an allocation. */
describe('an exported snapshot', () => {
  test('without changes is accepted', async () => {
    const disk = await exported(() => undefined);
    expect(readExported(disk, `${FOLDER}/changed`).record.snapshotId).toBe(ID);
  });

  test.each<[string, Change]>([
    ['an id that points outside the folder', (record) => (record['snapshotId'] = '../../outside')],
    ['an id with an absolute path', (record) => (record['snapshotId'] = '/tmp/outside')],
    ['an id that names a hidden file', (record) => (record['snapshotId'] = '.hidden')],
    ['an id that is not a string', (record) => (record['snapshotId'] = { toString: 1 })],
    ['a group that points outside the folder', ({ parts }) => (parts[0]!['group'] = '0/../../outside')],
    ['a group that is not an integer', ({ parts }) => (parts[0]!['group'] = 0.5)],
    ['a duplicate group', ({ parts }) => (parts[0]!['group'] = 1)],
    ['a negative length', ({ parts }) => (parts[0]!['bytes'] = -1)],
    ['a length that is too large', ({ parts }) => (parts[0]!['bytes'] = 1e300)],
    ['a position that is not a number', ({ parts }) => (parts[1]!['commitSeq'] = '9')],
    ['a revision that points outside the folder', ({ parts }) => (parts[0]!['revision'] = '/../../outside')],
    ['an invalid time', (record) => (record['createdMs'] = 1e16)],
    [
      'a node name with control characters',
      (record) => (record['node'] = { member: 1, name: '\u001b[2J', region: 'r' }),
    ],
    ['no parts', (record) => delete (record as Json)['parts']],
  ])('with %s is rejected', async (_, change) => {
    const disk = await exported(([record]) => change(record!));
    expect(() => readExported(disk, `${FOLDER}/changed`)).toThrow(SnapshotCorruption);
  });

  test('has version 2 in its frame and its manifest, and 7 in its parts, so that earlier readers refuse it', async () => {
    const file = Buffer.from((await exported(() => undefined)).contents(`${FOLDER}/valid`));
    expect(file.readUInt32BE(8)).toBe(2);
    expect(file.toString('latin1', HEAD_BYTES)).toMatch(/^agentstate-snapshots 2 /);
    expect(file.readUInt32BE(file.indexOf('ASSNAP') + 8)).toBe(7);
  });

  test('with two snapshots is rejected', async () => {
    const disk = await exported((records) => records.push({ ...records[0]!, snapshotId: 'snap-2' }));
    expect(() => readExported(disk, `${FOLDER}/changed`)).toThrow(SnapshotCorruption);
  });
});

/** Goal: a part restores only rows that a snapshot may contain. Method: parts with valid checksums and invalid rows. */
test.each([
  ['a row that belongs to the replica', [[0x10], [0xfe, 0x01]]],
  ['keys out of order', [[0x11], [0x10]]],
  ['a duplicate key', [[0x10], [0x10]]],
])('a part with %s is rejected', async (_, keys) => {
  const disk = new SimDisk();
  disk.automatic = true;
  const archive = await openOn(disk);
  const bytes = Uint8Array.from(keys.flatMap((key) => [key.length, ...key, 0]));
  const writer = archive.begin(ID, 0 as GroupId);
  await writer.write({ bytes, rows: keys.length, isLast: true });
  const digest = sha256(bytes);
  const part = await writer.finish({
    group: 0,
    index: 1,
    term: 1,
    commitSeq: 1,
    rows: keys.length,
    digest,
  } as never);
  await archive.publish({ ...RECORD, parts: [part] });
  const path = `${FOLDER}/${partName(ID, 0 as GroupId)}`;
  await expect(readPart({ disk, path, digest: sha256, onPiece: () => undefined })).rejects.toMatchObject({
    name: 'SnapshotCorruption',
    cause: expect.anything() as unknown,
  });
});

const RECORD = {
  snapshotId: ID,
  createdMs: 1,
  clusterId: 'c0ffee',
  node: { member: 1, name: 'node-1', region: 'local' },
} as unknown as SnapshotRecord;
