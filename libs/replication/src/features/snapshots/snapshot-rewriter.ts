import { META_GROUP, type GivenUp, type GroupId, StateError } from '#contracts';
import type { DiskAccount, Reservation } from '../../disk/disk-account';
import { isNoRoom, missingBytesOf } from '../../disk/no-room';
import type { DamagedGroups } from '../../group/damaged-groups';
import type { Driver } from '../../group/driver';
import { StateCorruption } from '../../group/state-corruption';
import type { Clock, StateStores } from '../../ports';
import type { SnapshotPart, SnapshotRecord } from './archive';
import type { SnapshotObserver } from './named-snapshots';
import {
  hasDeletedRows,
  PartRewrite,
  type PartRewriteOptions,
  type Omission,
  SCRATCH,
  UnreadablePart,
} from './part-rewrite';

export interface SnapshotRewriterOptions extends Omit<PartRewriteOptions, 'pause'> {
  readonly clusterId: string;
  readonly driver: Pick<Driver, 'get'>;
  readonly stores: Pick<StateStores, 'verify'>;
  readonly damaged: Pick<DamagedGroups, 'has'>;
  readonly disk: Pick<DiskAccount, 'reserve'>;
  readonly clock: Clock;
  readonly observer: Pick<SnapshotObserver, 'changed'>;
  /** Resolves once the snapshots that are being taken have been published or have failed. */
  readonly settled: () => Promise<void>;
  /** Whether a backup needs the part to complete an upload. */
  readonly isUploading: (snapshotId: string, group: GroupId) => boolean;
  /** Deletes old snapshots if that frees this many bytes, and returns them. */
  readonly makeRoom: (bytes: number) => Promise<readonly SnapshotRecord[]>;
}

interface Need {
  readonly snapshotId: string;
  readonly part: SnapshotPart;
  bytes: number;
}

/** A rewrite that has run out of room needs this multiple of the bytes that it had written. */
const GROWTH_AFTER_OVERRUN = 1.25;
const UPLOAD_CHECK_MS = 200;
const VERIFY_STEP_BYTES = 1_048_576;

/**
 * Rewrites the parts of named snapshots without data that must leave this node, one at a time. A snapshot keeps its id and
 * all other data. Repeating a call changes nothing, so after a crash the caller starts again.
 */
export class SnapshotRewriter {
  private last: Promise<unknown> = Promise.resolve();
  private isStopped = false;
  /** The part whose rewrite has not completed, and the room that it needs. */
  private unmet: Need | undefined;
  /** Set while a wipe lacks the room for a copy. */
  private isWipeWaiting = false;
  /** The losses that the next completed call reports. */
  private readonly givenUp: GivenUp[] = [];
  /** Counts the events after which value files may have bytes that no folder uses. The start of the process is one. */
  private drops = 1;
  private wipedDrops = 0;
  /** The groups whose states the current call has verified. */
  private readonly verified = new Set<GroupId>();

  constructor(private readonly options: SnapshotRewriterOptions) {}

  /** The groups without a replica here whose checkpoints may contain deleted data. No round of this node covers them. */
  get strayGroups(): readonly GroupId[] {
    const { archive, clusterId, driver } = this.options;
    const parts = archive.records().flatMap((record) => (record.clusterId === clusterId ? record.parts : []));
    const stray = parts.filter(({ group, checkpoint }) => checkpoint && driver.get(group) === undefined);
    return stray
      .filter((part) => hasDeletedRows(part) || this.wipedDrops < this.drops)
      .map(({ group }) => group);
  }

  noteDeletedState(): void {
    this.drops++;
  }

  /**
   * Resolves once no file of a snapshot has the data, nor any deleted row of `groups`. Large values that a state shares are
   * only gone if that state was rewritten before. Corrupt parts can't be rewritten, and are deleted. Rejects with `noRoom`.
   */
  remove(omissions: readonly Omission[], groups: readonly GroupId[] = []): Promise<readonly GivenUp[]> {
    const next = this.last.then(() => this.removeFromAll(omissions, groups));
    this.last = next.catch(() => undefined);
    return next;
  }

  /** Runs a step of an erasure. If it has no room, this deletes old scheduled snapshots and repeats it. */
  async withRoom<Result>(step: () => Promise<Result>): Promise<Result> {
    try {
      return await step();
    } catch (error) {
      const missingBytes = missingBytesOf(error);
      const deleted = missingBytes === undefined ? [] : await this.options.makeRoom(missingBytes);
      if (deleted.length === 0) throw error;
      for (const record of deleted) for (const { group } of dataParts(record)) this.noteLoss(record, group);
      return step();
    }
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.last;
  }

  private async removeFromAll(
    omissions: readonly Omission[],
    groups: readonly GroupId[],
  ): Promise<readonly GivenUp[]> {
    const { archive, scratch, clusterId, settled } = this.options;
    await this.expectRoom();
    await settled();
    // A crash or a failed deletion may have left files with the data.
    await scratch.destroy(SCRATCH);
    await archive.retain(() => true);
    this.drops++;
    this.verified.clear();
    for (const record of archive.records()) {
      const isOwn = record.clusterId === clusterId;
      for (const part of dataParts(record)) {
        const due = omissions.filter(({ mayBeIn }) => !isOwn || mayBeIn(part));
        const needsNewFiles = isOwn && groups.includes(part.group) && hasDeletedRows(part);
        if (due.length > 0 || needsNewFiles) await this.removeFrom(record, part, due);
      }
    }
    const { drops } = this;
    // Also waits for the deletion of snapshots that have left the manifest in the meantime.
    await archive.retain(() => true);
    await this.wipe();
    this.wipedDrops = drops;
    return this.givenUp.splice(0);
  }

  /** A caller that waits for room repeats its call often, and must not read the snapshots each time. */
  private async expectRoom(): Promise<void> {
    const { unmet } = this;
    if (unmet && this.options.archive.current(unmet.snapshotId, unmet.part))
      (await this.reserve(unmet)).release();
    // Only the wipe can tell whether it still needs the room: the operator may have deleted the other links.
    if (this.isWipeWaiting) await this.wipe();
  }

  /** Old snapshots are deleted between two attempts, because the archive removes nothing during a wipe. */
  private async wipe(): Promise<void> {
    const { archive, disk } = this.options;
    this.isWipeWaiting = false;
    try {
      await this.withRoom(() =>
        archive.checkpoints.wipe((bytes) => disk.reserve({ work: 'erasure', bytes })),
      );
    } catch (error) {
      this.isWipeWaiting = isNoRoom(error);
      throw error;
    }
  }

  private reserve({ part, bytes }: Need): Promise<Reservation> {
    return this.withRoom(() => this.options.disk.reserve({ work: 'erasure', group: part.group, bytes }));
  }

  private async removeFrom(
    record: SnapshotRecord,
    part: SnapshotPart,
    omissions: readonly Omission[],
  ): Promise<void> {
    const { archive, observer } = this.options;
    const { snapshotId } = record;
    const { group } = part;
    try {
      await this.rewrite(snapshotId, part, omissions);
    } catch (error) {
      // Any step can fail if the snapshot was deleted in the meantime.
      if (!archive.records().some((other) => other.snapshotId === snapshotId)) return;
      if (!(error instanceof UnreadablePart || error instanceof StateCorruption)) throw error;
      if (archive.current(snapshotId, part) === undefined) return;
      await archive.giveUp(snapshotId, group);
      this.noteLoss(record, group);
      const what = `deleted a corrupt part of the snapshot ${snapshotId}: it may contain erased data`;
      observer.changed(what, { snapshotId, group });
    }
  }

  private async rewrite(
    snapshotId: string,
    part: SnapshotPart,
    omissions: readonly Omission[],
  ): Promise<void> {
    const { isUploading, observer } = this.options;
    const rewrite = new PartRewrite(snapshotId, part, { ...this.options, pause: () => this.pause() });
    if (!(await rewrite.find(omissions))) return;
    if (part.revision === undefined && rewrite.namespaces.length > 0)
      await this.expectIntactState(part.group);
    while (isUploading(snapshotId, part.group)) await this.pause(UPLOAD_CHECK_MS);
    const need = this.unmet?.part === part ? this.unmet : { snapshotId, part, bytes: rewrite.roomBytes };
    this.unmet = need;
    const room = await this.reserve(need);
    const wrote = (bytes: number): void => {
      this.expectRunning();
      need.bytes = Math.max(need.bytes, bytes * GROWTH_AFTER_OVERRUN);
      room.wrote(bytes);
    };
    const hasChanged = await rewrite.run(wrote).finally(() => room.release());
    this.unmet = undefined;
    if (!hasChanged) return;
    const what = `rewrote the snapshot ${snapshotId} without erased data; it can't be rolled forward`;
    observer.changed(what, { snapshotId, group: part.group, namespaces: rewrite.namespaces });
  }

  /**
   * The log doesn't continue a rewritten part, so the writes after it then depend on the state. If no other replica has
   * them, that state must be intact.
   */
  private async expectIntactState(group: GroupId): Promise<void> {
    const { driver, stores, damaged } = this.options;
    if ((driver.get(group)?.configuration.voters.length ?? 0) > 1) return;
    if (!this.verified.has(group)) {
      const steps = stores.verify?.(VERIFY_STEP_BYTES, group);
      while (!damaged.has(group) && steps?.next().done === false) await this.pause();
      this.verified.add(group);
    }
    if (damaged.has(group))
      throw new StateError('not_ready', `Group ${group} is corrupt, so its snapshots must stay as they are.`);
  }

  private noteLoss({ snapshotId, createdMs }: SnapshotRecord, group: GroupId): void {
    this.givenUp.push({ kind: 'snapshot', group, fromMs: createdMs, toMs: createdMs, snapshotId });
  }

  private async pause(delayMs = 0): Promise<void> {
    const { clock } = this.options;
    await new Promise<void>((resolve) => (delayMs > 0 ? clock.after(delayMs, resolve) : clock.soon(resolve)));
    this.expectRunning();
  }

  private expectRunning(): void {
    if (this.isStopped) throw new Error('the node is stopping');
  }
}

const dataParts = ({ parts }: SnapshotRecord): readonly SnapshotPart[] =>
  parts.filter(({ group }) => group !== META_GROUP);
