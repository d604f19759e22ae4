import type { GroupId, MemberId, SnapshotCommand } from '#contracts';
import { isNoRoom } from '../../disk/no-room';
import type { Network } from '../../ports';
import { decodeBody, encodeBody } from '../../protocol/json-bodies';
import { PeerKind } from '../../protocol/peer-kinds';
import type { NamedSnapshots } from './named-snapshots';
import type { NamedNotice, RoomNotice } from './part-messages';
import type { SnapshotRoom } from './snapshot-room';

export interface SnapshotNoticesOptions {
  readonly network: Network;
  /** Returns the other members of the cluster. */
  readonly peers: () => readonly MemberId[];
  readonly room: SnapshotRoom;
  readonly snapshots: NamedSnapshots;
}

const TIMEOUT_MS = 2_000;
const NO_BODY = new Uint8Array(0);

/**
 * The requests from the node that takes a snapshot to all nodes, before and after the groups name it. A node that misses
 * them, such as one of an earlier release, still takes its parts when it applies the entries.
 */
export class SnapshotNotices {
  constructor(private readonly options: SnapshotNoticesOptions) {}

  /** Has the other nodes reserve their room. Rejects with `noRoom` if one of them lacks it; then no node keeps any. */
  async reserveOnPeers(snapshotId: string): Promise<void> {
    const notice: RoomNotice = { snapshotId };
    for (const result of await this.send(PeerKind.snapshotRoom, notice)) {
      if (result.status === 'fulfilled' || !isNoRoom(result.reason)) continue;
      const refusal: RoomNotice = { snapshotId, isRefused: true };
      await Promise.all([this.options.room.cancel(snapshotId), this.send(PeerKind.snapshotRoom, refusal)]);
      throw result.reason;
    }
  }

  async answerRoom(body: Uint8Array): Promise<Uint8Array> {
    const { room } = this.options;
    const { snapshotId, isRefused } = decodeBody<RoomNotice>(body, { snapshotId: 'string' });
    await (isRefused === true ? room.cancel(snapshotId) : room.prepare(snapshotId));
    return NO_BODY;
  }

  /** Reports to all nodes which groups have not named the snapshot. */
  announce(command: SnapshotCommand, unnamed: readonly GroupId[]): void {
    const { snapshotId, createdMs, groups } = command;
    const notice: NamedNotice = { snapshotId, createdMs, groups, unnamed };
    this.options.snapshots.conclude(command, unnamed);
    void this.send(PeerKind.snapshotNamed, notice);
  }

  answerNamed(body: Uint8Array): Uint8Array {
    const { snapshotId, createdMs, groups, unnamed } = decodeBody<NamedNotice>(body, {
      snapshotId: 'string',
      createdMs: 'number',
      groups: 'object',
      unnamed: 'object',
    });
    this.options.snapshots.conclude({ kind: 'snapshot', snapshotId, createdMs, groups }, unnamed);
    return NO_BODY;
  }

  private send(kind: PeerKind, notice: object): Promise<PromiseSettledResult<Uint8Array>[]> {
    const { network, peers } = this.options;
    const body = encodeBody(notice);
    const connected = peers().filter((peer) => network.connected(peer));
    return Promise.allSettled(
      connected.map((peer) => network.request(peer, kind, body, { timeoutMs: TIMEOUT_MS })),
    );
  }
}
