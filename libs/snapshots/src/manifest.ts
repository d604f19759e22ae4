import { crc32 } from 'node:zlib';
import { decodeUtf8, encodeUtf8 } from '#codec';
import type { SnapshotRecord } from '#replication';
import { SnapshotCorruption, SnapshotFormatUnsupported } from './errors';
import { expectDistinct, expectRecord } from './record-rules';
import { completed, type SnapshotDisk } from './snapshot-disk';

export const MANIFEST_FORMAT_VERSION = 5;
/** A manifest without checkpoints keeps this version. */
const ROWS_FORMAT_VERSION = 3;
/** A manifest of complete snapshots keeps this version. Its readers would take an incomplete snapshot for a complete one. */
const COMPLETE_FORMAT_VERSION = 2;
export const MANIFEST_NAME = 'MANIFEST';
const HEAD = /^agentstate-snapshots (\d+) ([0-9a-f]{8})\n/;

/** Returns the snapshots in the folder's manifest, oldest first; none without a manifest. */
export function readManifest(disk: SnapshotDisk, folder: string): readonly SnapshotRecord[] {
  if (!disk.list(folder).includes(MANIFEST_NAME)) return [];
  const path = `${folder}/${MANIFEST_NAME}`;
  const file = disk.open(path, 'read');
  const bytes = new Uint8Array(file.sizeBytes());
  file.read(bytes, 0);
  file.close();
  return decodeManifest(bytes, path);
}

export function decodeManifest(bytes: Uint8Array, path: string): readonly SnapshotRecord[] {
  const lineEnd = bytes.indexOf(0x0a) + 1;
  const head = HEAD.exec(Buffer.from(bytes.subarray(0, lineEnd)).toString('latin1'));
  if (head === null) throw new SnapshotCorruption(path, 'invalid first line of the manifest');
  const version = Number(head[1]);
  if (version < 1 || version > MANIFEST_FORMAT_VERSION) {
    throw new SnapshotFormatUnsupported(path, version, MANIFEST_FORMAT_VERSION);
  }
  const body = bytes.subarray(lineEnd);
  if (crc32(body) !== parseInt(head[2] as string, 16)) {
    throw new SnapshotCorruption(path, 'checksum mismatch');
  }
  try {
    const { snapshots } = JSON.parse(decodeUtf8(body)) as { readonly snapshots: readonly SnapshotRecord[] };
    snapshots.forEach(expectRecord);
    expectDistinct(snapshots.map(({ snapshotId }) => snapshotId));
    return snapshots;
  } catch (cause) {
    throw new SnapshotCorruption(path, `invalid manifest: ${(cause as Error).message}`, { cause });
  }
}

/** `paddingBytes` adds spaces behind the JSON. */
export function encodeManifest(snapshots: readonly SnapshotRecord[], paddingBytes = 0): Uint8Array {
  const body = encodeUtf8(`${JSON.stringify({ snapshots }, undefined, 2)}${' '.repeat(paddingBytes)}\n`);
  const sum = crc32(body).toString(16).padStart(8, '0');
  return Buffer.concat([encodeUtf8(`agentstate-snapshots ${versionFor(snapshots)} ${sum}\n`), body]);
}

function versionFor(snapshots: readonly SnapshotRecord[]): number {
  if (snapshots.some(({ parts }) => parts.some(({ checkpoint }) => checkpoint)))
    return MANIFEST_FORMAT_VERSION;
  const hasGaps = ({ missing, parts }: SnapshotRecord): boolean =>
    missing !== undefined || parts.some(({ asOfMs }) => asOfMs !== undefined);
  return snapshots.some(hasGaps) ? ROWS_FORMAT_VERSION : COMPLETE_FORMAT_VERSION;
}

/** Replaces the manifest atomically: a crash leaves the old one or the new one. */
export async function writeManifest(
  disk: SnapshotDisk,
  folder: string,
  snapshots: readonly SnapshotRecord[],
): Promise<void> {
  const path = `${folder}/${MANIFEST_NAME}`;
  const next = `${path}.tmp`;
  if (disk.list(folder).includes(`${MANIFEST_NAME}.tmp`)) await completed((done) => disk.remove(next, done));
  const file = disk.create(next);
  try {
    await completed((done) => file.write([encodeManifest(snapshots)], 0, done));
    await completed((done) => file.sync(done));
  } finally {
    file.close();
  }
  await completed((done) => disk.rename(next, path, done));
  await completed((done) => disk.syncFolder(folder, done));
}
