import { Injectable } from '@nestjs/common';
import type { FastifyReply } from 'fastify';
import { META_GROUP } from '#contracts';
import {
  gapsOf,
  isComplete,
  type LogSegment,
  type NodeManifest,
  type SnapshotRecord,
  type SnapshotPrefix,
} from '#replication';
import { PART_FORMAT_VERSION } from '#snapshots';
import { STATE_FORMAT_VERSION } from '#state-machine';
import { FORMAT_VERSION } from '#wal';
import { Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import { WholeNode } from '../../whole-node/whole-node';
import { DumpResponse } from './dump-response';
import { gapFields, incompleteSnapshot } from './incomplete-snapshot';
import { respondWhenDone } from './long-response';
import type {
  DeletedSnapshotView,
  ManifestView,
  SnapshotListView,
  SnapshotView,
  TrimmedView,
  HeldSnapshotView,
} from './snapshots.view';

/** Handles the operator's requests about snapshots. */
@Injectable()
export class SnapshotsService {
  constructor(
    private readonly node: WholeNode,
    private readonly authorizer: Authorizer,
  ) {}

  take(kind: SnapshotPrefix, needsDigests: boolean, reply: FastifyReply): Promise<SnapshotView | undefined> {
    const taken = this.node.takeSnapshot(kind, needsDigests).then((record) => {
      if (!isComplete(record)) throw incompleteSnapshot(record);
      return snapshotResponse(record);
    });
    return respondWhenDone(reply, taken);
  }

  async list(): Promise<SnapshotListView> {
    return snapshotLists(await this.node.manifest());
  }

  async delete(snapshotId: string, isConfirmed: boolean): Promise<DeletedSnapshotView> {
    return { snapshot_id: snapshotId, nodes: await this.node.deleteSnapshot(snapshotId, isConfirmed) };
  }

  async manifest(): Promise<ManifestView> {
    return manifestResponse(await this.node.manifest());
  }

  async trim(snapshotId: string | undefined, isForced: boolean): Promise<TrimmedView> {
    if (!snapshotId) throw invalidField('snapshot_id', 'is required; GET /admin/snapshots lists the ids');
    return trimmedResponse(await this.node.trim(snapshotId, isForced));
  }

  /** Starts streaming a dump and resolves once it has begun. */
  async dump(ns: string | undefined, reply: FastifyReply): Promise<void> {
    if (ns !== undefined) this.authorizer.checkRegionPin(ns, 'ADMIN');
    const authorized = this.authorizer.whileAuthorized(reply.request);
    new DumpResponse(reply, await this.node.dump(ns)).start(authorized);
  }
}

/** Converts a snapshot record to its JSON form. */
function snapshotResponse({ snapshotId, createdMs, parts }: SnapshotRecord): SnapshotView {
  const positions = parts.filter(({ group }) => group !== META_GROUP).map(({ commitSeq }) => commitSeq);
  return {
    snapshot_id: snapshotId,
    commit_seq: Math.max(0, ...positions),
    created_at: new Date(createdMs).toISOString(),
    groups: parts.map(({ group, index, commitSeq, bytes, digest }) => {
      return { group_id: group, index, commit_seq: commitSeq, bytes, digest };
    }),
  };
}

/** Incomplete snapshots have a list of their own, because programs take each element of `snapshots` for a complete one. */
function snapshotLists(manifest: NodeManifest): SnapshotListView {
  const viewOf = (record: SnapshotRecord): HeldSnapshotView => ({
    ...snapshotResponse(record),
    bytes: record.parts.reduce((sum, { bytes }) => sum + bytes, 0),
    cluster_id: record.clusterId,
    rolls_forward: rollsForward(record, manifest),
  });
  const incomplete = manifest.snapshots.filter((record) => !isComplete(record));
  return {
    snapshots: manifest.snapshots.filter(isComplete).map(viewOf),
    incomplete_snapshots: incomplete.map((record) => ({ ...viewOf(record), ...gapFields(gapsOf(record)) })),
  };
}

function trimmedResponse(segments: readonly LogSegment[]): TrimmedView {
  return {
    trimmed_segments: segments.map(({ name }) => name),
    freed_bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0),
  };
}

function manifestResponse(manifest: NodeManifest): ManifestView {
  const { wal, state, snapshots } = manifest.bytes;
  return {
    format_versions: { wal: FORMAT_VERSION, state: STATE_FORMAT_VERSION, snapshot: PART_FORMAT_VERSION },
    segments: manifest.segments.map(({ name, firstSequence, bytes, usedBytes, neededBytes }) => {
      return { name, first_sequence: firstSequence, bytes, used_bytes: usedBytes, needed_bytes: neededBytes };
    }),
    indexes: manifest.groups.map((held) => ({
      group_id: held.group,
      first_index: held.firstIndex,
      last_index: held.lastIndex,
      commit_index: held.commit,
      applied_index: held.applied,
      commit_seq: held.commitSeq,
    })),
    ...snapshotLists(manifest),
    bytes: { wal, state, snapshots, total: wal + state + snapshots },
  };
}

function rollsForward(record: SnapshotRecord, { clusterId, groups }: NodeManifest): boolean {
  if (record.clusterId !== clusterId) return false;
  return record.parts.every((part) => {
    const held = groups.find(({ group }) => group === part.group);
    return held !== undefined && held.firstIndex <= part.index + 1 && part.revision === undefined;
  });
}
