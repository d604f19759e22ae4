import { execFile, spawnSync } from 'node:child_process';
import { appendFile, open, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { crc32 } from 'node:zlib';
import { until } from '../../tools/launcher/until';
import type { ClusterNode } from './cluster-node';

const run = promisify(execFile);

/** Returns the segments of a node's log, oldest first. */
async function segments(dataDir: string): Promise<readonly string[]> {
  const folder = path.join(dataDir, 'wal');
  const names = (await readdir(folder)).filter((name) => name.endsWith('.wal')).sort();
  if (names.length === 0) throw new Error(`no log in ${folder}`);
  return names.map((name) => path.join(folder, name));
}

/** Returns the length of a segment without its trailing zeros. */
async function writtenBytes(segment: string): Promise<number> {
  const file = await open(segment, 'r');
  try {
    const { size } = await file.stat();
    const bytes = Buffer.alloc(size);
    await file.read(bytes, 0, size, 0);
    let end = size;
    while (end > 0 && bytes[end - 1] === 0) end--;
    return end;
  } finally {
    await file.close();
  }
}

/** Corrupts durable data: flips a bit in the middle of the newest segment. The node must be stopped. */
export async function flipByteInLog(dataDir: string): Promise<void> {
  const segment = (await segments(dataDir)).at(-1) ?? '';
  const at = Math.floor((await writtenBytes(segment)) / 2);
  const file = await open(segment, 'r+');
  try {
    const byte = Buffer.alloc(1);
    await file.read(byte, 0, 1, at);
    byte[0] = (byte[0] ?? 0) ^ 0x10;
    await file.write(byte, 0, 1, at);
  } finally {
    await file.close();
  }
}

/**
 * Deletes the newest records although they were synced, like a faulty disk or an older copy of the folder. The log then ends
 * before the state only if the node was stopped cleanly, because a kill loses the rows that a busy state has not stored yet.
 */
export async function loseLogTail(dataDir: string, bytes: number): Promise<void> {
  const segment = (await segments(dataDir)).at(-1) ?? '';
  const end = await writtenBytes(segment);
  if (bytes >= end) throw new Error(`the log has only ${end} bytes`);
  const file = await open(segment, 'r+');
  try {
    await file.write(Buffer.alloc(bytes), 0, bytes, end - bytes);
  } finally {
    await file.close();
  }
}

/** Changes the format version of the newest segment; returns a function that restores it. The node must be stopped. */
export async function setLogVersion(dataDir: string, version: number): Promise<() => Promise<void>> {
  const segment = (await segments(dataDir)).at(-1) ?? '';
  const before = await readFile(segment);
  const preamble = Buffer.from(before.subarray(0, 16));
  preamble.writeUInt32LE(version, 8);
  preamble.writeUInt32LE(crc32(preamble.subarray(0, 12)), 12);
  await writeFile(segment, Buffer.concat([preamble, before.subarray(16)]));
  return () => writeFile(segment, before);
}

/** Appends a part of a record, like a power cut during a write after the last sync. The node must be stopped. */
export async function tearLogTail(dataDir: string): Promise<void> {
  const segment = (await segments(dataDir)).at(-1) ?? '';
  const end = await writtenBytes(segment);
  const file = await open(segment, 'r+');
  try {
    // The last record may end with zeros, which must not be overwritten.
    await file.write(Buffer.alloc(300, 0xa5), 0, 300, end + 8);
  } finally {
    await file.close();
  }
}

/** Like `test`, for a test that mounts a `SmallDisk`. It is skipped if this user is not allowed to. */
export function testWithMount(name: string, body: () => Promise<void>): void {
  const probe = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'tmpfs', os.tmpdir()]);
  if (probe.status === 0) test(name, body);
  else test.skip(`left out: this user cannot mount a file system: ${name}`, body);
}

/** A small file system for one node. */
export class SmallDisk {
  private constructor(readonly folder: string) {}

  static async mount(folder: string, sizeMiB: number): Promise<SmallDisk> {
    await run('mount', ['-t', 'tmpfs', '-o', `size=${sizeMiB}m`, 'tmpfs', folder]);
    return new SmallDisk(folder);
  }

  /** Fills the disk until only this much space is free. */
  async fill(leaveMiB: number): Promise<void> {
    const { stdout } = await run('df', ['--output=avail', '-B1', this.folder]);
    const free = Number(stdout.split('\n')[1]);
    const bytes = free - leaveMiB * 1_048_576;
    if (bytes <= 0) return;
    await appendFile(path.join(this.folder, 'filler'), Buffer.alloc(bytes, 1)).catch((error: unknown) => {
      // The node writes at the same time, so the disk can be full a little earlier.
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    });
  }

  async free(): Promise<void> {
    await rm(path.join(this.folder, 'filler'), { force: true });
  }

  async unmount(): Promise<void> {
    await run('umount', ['-l', this.folder]);
  }
}

export const DAMAGES = ['flipped bit', 'truncation', 'zeroed block', 'deletion'] as const;
const BLOCK_BYTES = 4_096;

/** Damages a file at a share of its length, and returns the offset. Trailing zeros, as in a log segment, don't count. */
export async function damageFile(
  file: string,
  damage: (typeof DAMAGES)[number],
  share: number,
): Promise<number> {
  const at = Math.floor((await writtenBytes(file)) * share);
  const bytes = await readFile(file);
  const block = at - (at % BLOCK_BYTES);
  if (damage === 'flipped bit' && at < bytes.length) bytes[at] = (bytes[at] ?? 0) ^ (1 << (at % 8));
  if (damage === 'zeroed block') bytes.fill(0, block, Math.min(block + BLOCK_BYTES, bytes.length));
  // Without `O_TRUNC`, so that a running node never sees an empty file.
  if (damage === 'deletion') await rm(file);
  else if (damage === 'truncation') await truncate(file, at);
  else await writeFile(file, bytes, { flag: 'r+' });
  return at;
}

/** Returns the paths of all files in a data folder, relative to it and in order. */
export async function filesIn(dataDir: string): Promise<readonly string[]> {
  const entries = await readdir(dataDir, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile());
  return files.map(({ parentPath, name }) => path.relative(dataDir, path.join(parentPath, name))).sort();
}

/** Resolves once a running node has recorded that its log reaches a group's present commit index. */
export async function endRecorded(node: ClusterNode, group: number): Promise<void> {
  const { commit = 0 } = (await node.group(group)) ?? {};
  await until(`${node.name} to record the end of its log`, async () => {
    const text = await readFile(path.join(node.dataDir, 'wal', 'end-b'), 'utf8').catch(() => '');
    return Number(new RegExp(`"group":${group},"index":(\\d+)`).exec(text)?.[1]) >= commit;
  });
}
