import {
  type ChangeBatch,
  type CommitSeq,
  type GroupId,
  type MemberId,
  ReplacedDetail,
  StateError,
} from '#contracts';
import type {
  Arrival,
  ChangePage,
  ChangeSource,
  ObjectScan,
  PageRequest,
  WatchFilter,
  WatchHub,
} from '#watch';
import type { Directory } from '../../cluster/directory';
import type { PeerRequests } from '../../cluster/node-part';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import type { Clock, Network, Random } from '../../ports';
import { PeerKind } from '../../protocol/peer-kinds';
import { BusFeed, type BusMessage } from './bus-feed';
import { ChangesService } from './changes-service';
import { HISTORY_LIMITS } from './history-limits';
import { decodeChangesRequest, encodeChangesResponse } from './history-messages';
import { LocalHistory, type ReplicaFor } from './local-history';
import { RegionRelay } from './region-relay';
import { RemoteHistory } from './remote-history';
import { RemoteTailer } from './remote-tailer';
import { ReplicaClient } from './replica-client';
import { refuseScanDuringRewind } from './rewound-scans';
import { ScanService } from './scan-service';
import { partOf } from './shared-tails';
import type { WatchBus } from './watch-bus';
import type { WatchableFrom } from './watchable-history';

export interface WatchedHistoryOptions {
  readonly member: MemberId;
  readonly region: string;
  readonly holders: (group: GroupId) => readonly MemberId[];
  readonly isDistant: (member: MemberId) => boolean;
  readonly directory: Directory;
  readonly driver: Driver;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly digest: (bytes: Uint8Array) => string;
  /** Optional fast transport between nodes. Without it, changes come from the local replica or over the peer links. */
  readonly bus?: WatchBus;
  readonly groupOf: (ns: string) => GroupId;
  readonly watchableFrom: WatchableFrom;
  /** Whether a node may receive the data of a group. */
  readonly mayHave: (member: MemberId, group: GroupId) => boolean;
  readonly onWarning: (what: string, error: Error) => void;
}

/**
 * The history that the watchers of this node read: from local replicas, or from other nodes if there is none here. Also
 * serves the same requests of other nodes.
 */
export class WatchedHistory implements ChangeSource {
  private hub: WatchHub | undefined;
  private readonly bus: BusFeed | undefined;
  private readonly remote: RemoteHistory;
  private readonly relay: RegionRelay;
  private readonly remoteTailer: RemoteTailer;
  private readonly changesService: ChangesService;
  private readonly scanService: ScanService;
  private readonly locals = new WeakMap<Replica, LocalHistory>();

  constructor(private readonly options: WatchedHistoryOptions) {
    const { clock, random, directory, watchableFrom } = options;
    this.remote = new RemoteHistory(new ReplicaClient(options), options.groupOf);
    this.relay = new RegionRelay(options);
    this.remoteTailer = new RemoteTailer({
      clock,
      random,
      patienceMs: HISTORY_LIMITS.tailPatienceMs,
      page: (request, waitMs) => this.newestPage(request, waitMs),
      isDistant: (ns) => this.relay.distantReplicas(options.groupOf(ns)) === 'all',
      isLocal: (ns) => this.replicaOf(ns) !== undefined,
      isCarried: (ns) => this.bus?.carries(ns) === true,
    });
    const replica: ReplicaFor = (asker, group, ns) => this.replicaFor(asker, group, ns);
    const { bus } = options;
    this.bus =
      bus &&
      new BusFeed({
        ...options,
        bus,
        placementOf: (group) => directory.placementOf(group),
        isWanted: (ns) => this.wantsBus(ns),
        onUnsubscribed: (ns) => this.remoteTailer.wakeOne(ns),
        onMessage: (message) => this.receive(message),
      });
    bus?.onChange(() => this.remoteTailer.wake());
    this.changesService = new ChangesService({ clock, replica, watchableFrom });
    this.scanService = new ScanService({ clock, random, replica });
  }

  get requests(): PeerRequests {
    return {
      [PeerKind.changes]: (from, body) => this.serveChanges(from, body),
      [PeerKind.scan]: (from, body) => this.scanService.serve(from, body),
    };
  }

  /** Sets the receiver of the changes. To be called once, before the first of them. */
  feed(hub: WatchHub): void {
    this.hub = hub;
    this.remoteTailer.feed(hub);
  }

  /**
   * Batches were applied on this node, in order. Watchers only get those of the group that serves the namespace:
   * another group that still changes its rows has different positions, which would make later changes look old.
   */
  applied(replica: Replica, batches: readonly ChangeBatch[]): void {
    const served = batches.filter(({ ns }) => replica.ownership.mayRead(ns));
    if (this.bus !== undefined && replica.isLeader) this.bus.publish(replica.group, served);
    for (const batch of served) {
      this.hub?.publish(batch, 'local');
      this.changesService.published(batch);
    }
  }

  watched(ns: string, watched: boolean): void {
    if (!watched) this.remote.forget(ns);
    this.bus?.set(ns, watched);
    this.remoteTailer.set(ns, watched);
  }

  /** Called periodically, because replicas come and go, and so does their health. */
  tick(): void {
    if ([...this.options.driver.all()].some(({ judgement }) => !judgement.isCurrent))
      this.hub?.endNamespaces((ns) => this.replicaOf(ns)?.judgement.isCurrent === false, 'unavailable');
    this.bus?.tick();
    this.remoteTailer.tick();
    this.relay.tails.tick();
  }

  /** This node no longer holds the group. Its watchers must reconnect, and then read from another replica. */
  gone(group: GroupId): void {
    this.scanService.endGroup(group);
    this.hub?.endNamespaces((ns) => this.options.groupOf(ns) === group, 'draining');
  }

  stop(): void {
    this.bus?.stop();
    this.remoteTailer.stop();
    this.scanService.stop();
  }

  /**
   * Prepares a watch from position `from`. If this node has not reached that position, only a quorum can tell whether
   * it exists.
   */
  async reach(ns: string, from: CommitSeq | undefined): Promise<void> {
    const seen = (from === undefined ? 0 : from - 1) as CommitSeq;
    if (this.replicaOf(ns) === undefined) await this.remote.open(ns, seen);
    // A new replica may have received its state in the meantime, and be behind the history that was just read.
    const replica = this.replicaOf(ns);
    replica?.refuseUnlessCurrent();
    if (replica !== undefined && seen > replica.commitSeq) {
      const deadlineMs = this.options.clock.monotonicMs() + HISTORY_LIMITS.confirmTimeoutMs;
      await replica.readLinearizable(() => undefined, deadlineMs);
    }
  }

  /** Whether a watch can start; after {@link reach} it almost always can. */
  knows(ns: string): boolean {
    return this.replicaOf(ns) !== undefined || this.remote.knows(ns);
  }

  /** A prepared watch did not start. */
  abandoned(ns: string): void {
    this.remote.forget(ns);
  }

  position(ns: string): CommitSeq {
    return this.sourceOf(ns).position(ns);
  }

  firstAvailable(ns: string): CommitSeq {
    return this.sourceOf(ns).firstAvailable(ns);
  }

  changes(request: PageRequest, arrive: Arrival<ChangePage>): ChangePage | undefined {
    return this.sourceOf(request.ns).changes(request, arrive);
  }

  /** Throws `not_ready` during a rewind. Without a replica here, the node that serves the scan checks that. */
  checkScan(ns: string): void {
    refuseScanDuringRewind(this.replicaOf(ns), ns);
  }

  openScan(ns: string, filter: WatchFilter): ObjectScan {
    return this.sourceOf(ns).openScan(ns, filter);
  }

  private async newestPage(request: PageRequest, waitMs: number): Promise<ChangePage> {
    const { ns } = request;
    const page = await this.relay.page({ ...request, group: this.options.groupOf(ns), waitMs, seen: 0 });
    if (this.hub?.watches(ns) === true) this.remote.learn(ns, page);
    return page;
  }

  private async serveChanges(asker: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const request = decodeChangesRequest(body);
    if (request.relay !== true || this.replicaOf(request.ns) !== undefined)
      return this.changesService.serve(asker, request);
    this.refuseOutside(this.options.member, request.group);
    const page = await this.relay.tails.page(request);
    this.refuseOutside(asker, request.group);
    return encodeChangesResponse(partOf(page, request));
  }

  /**
   * Over distance, the bus must not carry events that also cross in another way: in the log of a replica in this region,
   * or in the pages that filters on bodies need.
   */
  private wantsBus(ns: string): boolean {
    const distant = this.relay.distantReplicas(this.options.groupOf(ns));
    return distant === 'none' || (distant === 'all' && this.hub?.detailOf(ns) !== ReplacedDetail.objects);
  }

  /** A message on the bus is only a hint: it may be new or old, or show that another one was lost. */
  private receive(message: BusMessage): void {
    if (message.kind === 'newest') {
      this.remote.noteChange(message.ns, message.commitSeq);
      this.hub?.notice(message.ns, message.commitSeq);
    } else {
      this.remote.noteChange(message.batch.ns, message.batch.commitSeq);
      this.hub?.publish(message.batch, 'nats');
    }
  }

  private sourceOf(ns: string): ChangeSource {
    const replica = this.replicaOf(ns);
    if (replica === undefined) return this.remote;
    let local = this.locals.get(replica);
    if (local === undefined) {
      local = new LocalHistory(replica, this.options);
      this.locals.set(replica, local);
    }
    return local;
  }

  /** Returns the local replica of a namespace, if it has a state and, after a move, all of the namespace's rows. */
  private replicaOf(ns: string): Replica | undefined {
    const replica = this.options.driver.get(this.options.groupOf(ns));
    const isReady = replica !== undefined && replica.applied > 0 && replica.ownership.mayRead(ns);
    return isReady ? replica : undefined;
  }

  private refuseOutside(member: MemberId, group: GroupId): void {
    if (!this.options.mayHave(member, group)) {
      throw new StateError('region_not_allowed', 'The namespace may not leave the regions of its placement.');
    }
  }

  private replicaFor(asker: MemberId, group: GroupId, ns: string): Replica {
    this.refuseOutside(asker, group);
    const replica = this.replicaOf(ns);
    if (replica === undefined || replica.group !== group) {
      throw new StateError('not_ready', 'This node does not hold the namespace.', { retry_after: 1 });
    }
    replica.refuseUnlessCurrent();
    return replica;
  }
}
