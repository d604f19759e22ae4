import { randomBytes } from 'node:crypto';
import { appendFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { spaceOf } from '#volume';

const MIB = 1_048_576;
/** Enough to open the states of a node without data. */
const LEAST_BYTES = 16 * MIB;
/** A node with less data on a disk with more free space writes no ballast. */
const NEEDED_FROM = { dataBytes: 1024 * MIB, freeBytes: 2048 * MIB };
/** Time that a compaction gets to use the space. */
const RELEASED_MS = 60_000;

export interface DiskUse {
  /** Size of the log and the states. */
  readonly dataBytes: number;
  /** Free space that the states need for flushes and compactions. */
  readonly workingBytes: number;
}

/**
 * A file that keeps disk space from other programs, like CockroachDB's ballast. The node deletes it on a full disk, so
 * that it can still start, apply deletions and compact. It has at most two log segments: half of the free space that
 * writes need, so its space never goes to the writes of this node's clients.
 */
export class Ballast {
  bytes = 0;
  private readonly path: string;
  private growsFromMs = 0;
  private lastFreeBytes = 0;
  private adjusting: Promise<void> | undefined;

  constructor(
    private readonly dataDir: string,
    private readonly segmentBytes: number,
  ) {
    this.path = join(dataDir, 'ballast');
  }

  /** Deletes the file on a full disk; with `use`, also lets it grow. Never rejects, because a node works without it. */
  adjust(use?: DiskUse): Promise<void> {
    return (this.adjusting ??= this.resize(use)
      .catch(() => undefined)
      .finally(() => (this.adjusting = undefined)));
  }

  async settled(): Promise<void> {
    await this.adjusting;
  }

  /** Gives the space to work that frees more. */
  async release(): Promise<void> {
    this.growsFromMs = performance.now() + RELEASED_MS;
    await this.settled();
    await this.remove();
  }

  private remove(): Promise<void> {
    this.bytes = 0;
    return rm(this.path, { force: true });
  }

  private async resize(use: DiskUse | undefined): Promise<void> {
    const { path, segmentBytes, lastFreeBytes } = this;
    this.bytes = (await stat(path).catch(() => undefined))?.size ?? 0;
    const { freeBytes } = await spaceOf(this.dataDir);
    this.lastFreeBytes = freeBytes;
    const spareBytes = freeBytes - Math.max(segmentBytes, use?.workingBytes ?? 0);
    // A program that is still filling the disk would take this space, too.
    if (spareBytes < 0 && freeBytes > lastFreeBytes - MIB) return this.remove();
    if (performance.now() < this.growsFromMs) return;
    if (!use || (use.dataBytes < NEEDED_FROM.dataBytes && freeBytes > NEEDED_FROM.freeBytes)) return;
    const wanted = Math.min(
      2 * segmentBytes,
      LEAST_BYTES + use.dataBytes,
      this.bytes + spareBytes - segmentBytes,
    );
    // Zeros take no space on a file system that compresses. One large sync would delay those of the log.
    for (; this.bytes + MIB <= wanted; this.bytes += MIB)
      await appendFile(path, randomBytes(MIB), { flush: true });
  }
}
