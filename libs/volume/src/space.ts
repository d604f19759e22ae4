import { spawnSync } from 'node:child_process';
import { type StatsFs, statfsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';

export interface VolumeSpace {
  /** The bytes that a process without privileges can still write. A quota can allow fewer. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

const STAT_TIMEOUT_MS = 5_000;
/** A file system that reports a larger `bsize` often means the size of its transfers. */
const USUAL_BLOCK_BYTES = 4_096;

/** The block size of each kind of file system that this thread has used. */
const blockSizes = new Map<string, number>();

/** Returns the space of the volume that contains a path. */
export async function spaceOf(path: string): Promise<VolumeSpace> {
  return inBytes(path, await statfs(path));
}

export function spaceOfSync(path: string): VolumeSpace {
  return inBytes(path, statfsSync(path));
}

function inBytes(path: string, stats: StatsFs): VolumeSpace {
  const blockBytes = blockBytesOf(path, stats);
  return { freeBytes: stats.bavail * blockBytes, totalBytes: stats.blocks * blockBytes };
}

/**
 * Linux counts blocks in `frsize`, which Node 20 and 22 don't expose. Its `bsize` is the preferred size of a transfer: on
 * a shared folder of Docker Desktop, 256 times as much. On macOS, `bsize` is the size of a block.
 */
function blockBytesOf(path: string, { type, bsize, frsize }: StatsFs & { frsize?: number }): number {
  if (process.platform !== 'linux') return bsize;
  const kind = `${type} ${bsize}`;
  const blockBytes = frsize || (blockSizes.get(kind) ?? readFrsize(path, bsize));
  blockSizes.set(kind, blockBytes);
  return blockBytes;
}

/** GNU's and BusyBox's `stat` both have this format. Without that program, `bsize` is right on most file systems. */
function readFrsize(path: string, bsize: number): number {
  const { stdout, stderr, error } = spawnSync('stat', ['-f', '-c', '%S', '--', path], {
    encoding: 'utf8',
    timeout: STAT_TIMEOUT_MS,
    env: { ...process.env, PATH: `/usr/bin:/bin:${process.env.PATH ?? '/sbin'}` },
  });
  const frsize = Number(stdout);
  if (frsize > 0) return frsize;
  if (bsize > USUAL_BLOCK_BYTES) {
    const reason = error?.message ?? stderr.trim();
    process.emitWarning(`stat -f failed (${reason}), so the free space of ${path} may be overestimated`);
  }
  return bsize;
}
