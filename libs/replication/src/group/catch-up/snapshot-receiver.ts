import { NO_MEMBER, StateError, type GroupId, type MemberId } from '#contracts';
import type { Message } from '#raft';
import { readApplied, type Digest } from '#state-machine';
import { isNoRoom } from '../../disk/no-room';
import { PeerKind } from '../../protocol/peer-kinds';
import type { StateCopies, StateCopy } from '../copies/state-copies';
import type { Driver } from '../driver';
import { INSTALLED_KEY, encodeInstalled } from '../replica-rows';
import type { Replica } from '../replica';
import { UncertainInstall } from '../uncertain-install';
import { RowJoiner, decodeChunk, encodeChunkRequest, unseal } from './chunk';
import type { Download, Downloads } from './downloads';

export interface SnapshotReceiverOptions {
  readonly downloads: Downloads;
  readonly driver: Pick<Driver, 'get'>;
  readonly stateCopies: StateCopies;
  /** Groups whose next state is being built on this node; one at a time for each group. */
  readonly building: Set<GroupId>;
  readonly digest: Digest;
  /** A transfer is aborted after this many failed requests in a row, if another node can send the state. */
  readonly attempts: number;
  /** {@link Driver.step}. */
  readonly step: (replica: Replica, message: Message) => void;
  readonly onWarning: (what: string, error: Error) => void;
  /** Called when the process must end. */
  readonly onFatal: (error: Error) => void;
  readonly onInstalled: (replica: Replica) => void;
}

/**
 * The receiving side of a snapshot. It fetches the offered state into a store beside the current one, verifies and
 * installs it, and only then passes it to the core. Until then the replica continues as it was. If anything fails, it stays
 * like that, and the leader offers a snapshot again.
 */
export class SnapshotReceiver {
  private readonly receiving: Set<GroupId>;
  /** The offers that wait for room on the disk. The leader would only repeat them after many seconds. */
  private readonly waiting = new Map<Replica, Message>();
  private running = true;

  constructor(private readonly options: SnapshotReceiverOptions) {
    this.receiving = options.building;
  }

  stop(): void {
    this.running = false;
  }

  tick(): void {
    for (const [replica, message] of [...this.waiting]) {
      this.waiting.delete(replica);
      const isHeld = this.options.driver.get(replica.group) === replica;
      if (isHeld && this.running && replica.leader === message.from) this.beginFetch(replica, message);
    }
  }

  /**
   * Responds with the replica's own position, and starts to fetch the offered snapshot. The leader may lack that
   * position, for example after a repair has installed a newer state. It then continues from its log, which ends the fetch.
   */
  offer(replica: Replica, message: Message): void {
    if (this.receiving.has(replica.group)) return;
    // Without a state, the core can only respond to an offer that is outdated.
    const snapshot = replica.snapshotOfState();
    if (snapshot !== undefined) this.options.step(replica, { ...message, snapshot });
    else if (isOutdated(replica, message)) this.options.step(replica, message);
    this.beginFetch(replica, message);
  }

  private beginFetch(replica: Replica, message: Message): void {
    if (this.receiving.has(replica.group) || isOutdated(replica, message)) return;
    this.receiving.add(replica.group);
    void this.fetch(replica, message)
      .catch((error: unknown) => {
        if (isNoRoom(error)) this.waiting.set(replica, message);
        else if (this.running)
          this.options.onWarning(
            'a snapshot could not be installed; waiting for another one',
            asError(error),
          );
      })
      .finally(() => this.receiving.delete(replica.group));
  }

  private async fetch(replica: Replica, message: Message): Promise<void> {
    const next = await this.options.stateCopies.begin('catch_up', replica.group, message.from);
    try {
      // A broken link is worth waiting for, unless another leader can send its state.
      const isOnlySource = (): boolean =>
        this.options.driver.get(replica.group) === replica &&
        [message.from, NO_MEMBER].includes(replica.leader);
      const isNeeded = (): boolean => !hasReached(replica, message);
      await this.copy(replica.group, message.from, next, { isOnlySource, isNeeded });
      const { appliedIndex } = readApplied(next.store);
      if (!this.running || replica.status().commit >= appliedIndex) {
        await next.abandon();
        return;
      }
      replica.applier.hold();
      await next.install();
    } catch (error) {
      if (error instanceof UncertainInstall) {
        this.options.onFatal(error);
        throw error;
      }
      replica.applier.resume();
      await next.abandon();
      if (hasReached(replica, message)) return;
      throw error;
    }
    const before = replica.replaceState(next.store);
    this.options.step(replica, { ...message, snapshot: replica.snapshotOfState() });
    replica.applier.resume();
    this.options.onInstalled(replica);
    await before.close();
    await next.cleanUp();
  }

  /** Copies a member's state into an empty store, and marks it as installed. That member need not be the leader. */
  async copy(
    group: GroupId,
    from: MemberId,
    copy: StateCopy,
    { isOnlySource = (): boolean => false, isNeeded = (): boolean => true } = {},
  ): Promise<void> {
    const { downloads, attempts } = this.options;
    const download = downloads.open({
      from,
      kind: PeerKind.snapshotChunk,
      retries: (failures) => this.running && (failures < attempts || isOnlySource()),
    });
    await this.storeChunks(group, download, copy, isNeeded).finally(() => download.close());
    const installed = encodeInstalled(readApplied(copy.store).appliedIndex);
    copy.store.write({ puts: [[INSTALLED_KEY, installed]], deletes: [] });
  }

  private async storeChunks(
    group: GroupId,
    download: Download,
    copy: StateCopy,
    isNeeded: () => boolean,
  ): Promise<void> {
    const joiner = new RowJoiner();
    let transfer = 0;
    for (let sequence = 0; ; sequence++) {
      const page = await download.page(encodeChunkRequest({ group, transfer, sequence }));
      if (!this.running) throw new StateError('draining', 'The node is stopping.');
      if (!isNeeded()) throw new Error('the replica has caught up from the log');
      const chunk = decodeChunk(unseal(page, this.options.digest));
      if ((transfer !== 0 && chunk.transfer !== transfer) || chunk.sequence !== sequence)
        throw new Error(`requested snapshot chunk ${sequence}, but received ${chunk.sequence}`);
      transfer = chunk.transfer;
      copy.store.write({ puts: joiner.join(chunk.rows), deletes: [] });
      if (chunk.totalRows === joiner.count) return;
      if (chunk.totalRows !== undefined)
        throw new Error(`incomplete snapshot: received ${joiner.count} of ${chunk.totalRows} rows`);
      copy.checkRoom();
    }
  }
}

function hasReached(replica: Replica, offer: Message): boolean {
  return (offer.snapshot?.index ?? 0) <= replica.status().commit;
}

function isOutdated(replica: Replica, offer: Message): boolean {
  return offer.term < replica.status().term || hasReached(replica, offer);
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
