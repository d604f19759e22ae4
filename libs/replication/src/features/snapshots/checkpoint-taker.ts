import { META_GROUP } from '#contracts';
import type { Replica } from '../../group/replica';
import { CHECKPOINTS_LEVEL } from '../../protocol/levels';
import type { SnapshotArchive, SnapshotPart } from './archive';
import type { LoneGroups } from './lone-groups';
import type { SnapshotRoom } from './snapshot-room';

export interface CheckpointTakerOptions {
  readonly clusterId: string;
  readonly archive: SnapshotArchive;
  readonly room: Pick<SnapshotRoom, 'reserveCopy'>;
  readonly commandLevel: () => number;
  readonly lone: Pick<LoneGroups, 'has'>;
}

/** A file of rows, a checkpoint that shares the files of its state, or one with copies of them. */
export type PartForm = 'rows' | 'linked' | 'detached';

export interface CheckpointRequest {
  readonly snapshotId: string;
  /** Resolves once the snapshot has room for its other parts. */
  readonly room: Promise<unknown>;
  /** Throws to abandon the part. */
  readonly progressed: () => void;
}

type Taken = Pick<SnapshotPart, 'bytes' | 'checkpoint'>;

/** Decides which states become checkpoints, and creates these. */
export class CheckpointTaker {
  private readonly running = new Set<Promise<Taken>>();

  constructor(private readonly options: CheckpointTakerOptions) {}

  get isWriting(): boolean {
    return this.running.size > 0;
  }

  formOf({ group, store }: Replica): PartForm {
    const { archive, commandLevel, lone } = this.options;
    // No erasure rewrites the parts of the meta group, so they must not contain deleted rows.
    const isPossible =
      group !== META_GROUP && store.checkpoint !== undefined && commandLevel() >= CHECKPOINTS_LEVEL;
    if (!isPossible || store.bytes() < archive.checkpoints.leastStateBytes) return 'rows';
    return lone.has(group) ? 'detached' : 'linked';
  }

  /** Creates a checkpoint of the state as of this call. No write to it may be in progress. */
  take(replica: Replica, request: CheckpointRequest): Promise<Taken> {
    const taken = this.create(replica, request).finally(() => this.running.delete(taken));
    this.running.add(taken);
    return taken;
  }

  /** Resolves once no checkpoint is being created: the states may then be closed. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.running);
  }

  private async create(replica: Replica, request: CheckpointRequest): Promise<Taken> {
    const { clusterId, archive, room } = this.options;
    const { snapshotId, progressed } = request;
    const { group, store, applier } = replica;
    const form = this.formOf(replica);
    const created = await applier.holdDuring(archive.checkpoints.create(snapshotId, group, store));
    const { bytes } = created;
    await request.room;
    progressed();
    const linked = { bytes, checkpoint: { generation: 0 } };
    if (form === 'linked') return linked;
    const reservation = await room.reserveCopy(snapshotId, group, created.bytesToDetach(clusterId));
    if (reservation === undefined) return linked;
    try {
      await created.detach(clusterId, (writtenBytes) => {
        progressed();
        reservation.wrote(writtenBytes);
      });
    } finally {
      reservation.release();
    }
    return { bytes, checkpoint: { generation: 0, isDetached: true } };
  }
}
