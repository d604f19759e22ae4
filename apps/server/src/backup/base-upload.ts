import { setTimeout } from 'node:timers/promises';
import { uploadPart, type BackupTarget, type StoredGroup } from '#backup';
import type { GroupId } from '#contracts';
import type { NodeManifest, SnapshotOperations, SnapshotPart, SnapshotRecord } from '#replication';

export interface LocalPart {
  readonly record: SnapshotRecord;
  readonly part: SnapshotPart;
}

export interface BaseUploadOptions {
  readonly target: BackupTarget;
  /** See `rootOf`. */
  readonly root: string;
  readonly group: GroupId;
  readonly snapshots: SnapshotOperations;
  /** Streams a part as a file of rows. Throws if it is corrupt, or is deleted or rewritten in the meantime. */
  readonly rowsOf: (snapshotId: string, part: SnapshotPart) => AsyncIterable<Uint8Array>;
  /** Aborted when the engine stops. */
  readonly signal: AbortSignal;
}

/** The longest time for which a held part waits for its digest, and for those of the other replicas. */
const CONFIRMATION_MS = 600_000;
const RETRY_MS = 500;

/**
 * Returns the parts that can become bases, oldest first. The log doesn't continue a part that was rewritten without some
 * data. An earlier part is not of its snapshot's time.
 */
export function usableParts({ snapshots, clusterId }: NodeManifest, group: GroupId): readonly LocalPart[] {
  return snapshots
    .filter((record) => record.clusterId === clusterId)
    .flatMap((record) => record.parts.map((part) => ({ record, part })))
    .filter(({ part }) => part.group === group && part.asOfMs === undefined)
    .filter(({ part }) => part.revision === undefined && !part.isOutvoted && !part.isCorrupt);
}

/**
 * Uploads the bases of one group. An erasure or a deletion may take a part away during its upload, and a newer snapshot
 * may follow before it has a digest. The next attempt then holds its part, so that neither can prevent all bases.
 */
export class BaseUpload {
  /** The id of the snapshot whose part must stay as it is. */
  held: string | undefined;
  /** The snapshot of the last attempt, unless that has succeeded. */
  private unfinished: string | undefined;

  constructor(private readonly options: BaseUploadOptions) {}

  /** Resolves with false if the replicas have not confirmed the part, or if it was taken away. */
  async run(local: LocalPart, stored: StoredGroup): Promise<boolean> {
    const { target, rowsOf } = this.options;
    const { snapshotId, createdMs } = local.record;
    const { index } = local.part;
    if (this.unfinished !== undefined && this.unfinished !== snapshotId) this.held = snapshotId;
    this.unfinished = snapshotId;
    try {
      const part = await this.confirmedPart(snapshotId);
      if (part === undefined) return false;
      // Pieces from another process may have other bytes, and must not complete this part.
      const abandoned = stored.snapshots.filter((other) => !other.isComplete && other.index <= index);
      for (const key of abandoned.flatMap(({ pieces }) => pieces)) await target.remove(key);
      await uploadPart(this.options, { snapshotId, createdMs, index }, rowsOf(snapshotId, part));
      this.unfinished = undefined;
      return true;
    } catch (error) {
      const current = await this.partOf(snapshotId);
      const isCopied = current?.checkpoint?.generation !== local.part.checkpoint?.generation;
      if (current === undefined || isCopied) return false;
      throw error;
    } finally {
      this.held = undefined;
    }
  }

  private async confirmedPart(snapshotId: string): Promise<SnapshotPart | undefined> {
    const { snapshots, signal } = this.options;
    const untilMs = performance.now() + (this.held === undefined ? 0 : CONFIRMATION_MS);
    for (;;) {
      const part = await this.partOf(snapshotId);
      if (part === undefined || (await snapshots.isIntact(snapshotId, part))) return part;
      if (performance.now() >= untilMs) return undefined;
      await setTimeout(RETRY_MS, undefined, { signal });
    }
  }

  private async partOf(snapshotId: string): Promise<SnapshotPart | undefined> {
    const { snapshots, group, signal } = this.options;
    signal.throwIfAborted();
    const parts = usableParts(await snapshots.manifest(), group);
    return parts.find(({ record }) => record.snapshotId === snapshotId)?.part;
  }
}
