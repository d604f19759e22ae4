import {
  type ChangeBatch,
  type GroupId,
  type LogEntry,
  type MemberId,
  META_GROUP,
  NO_MEMBER,
  StateError,
} from '#contracts';
import type { Message } from '#raft';
import { WatchHub, type WatchStats } from '#watch';
import { Admission } from '../cluster/admission';
import { ClusterAdmin, FOR_ERASURE } from '../cluster/cluster-admin';
import type { ClusterReconciler } from '../features/membership/cluster-reconciler';
import { ComparedClock } from '../cluster/compared-clock';
import { Directory } from '../cluster/directory';
import { MetaWriter } from '../cluster/meta-writer';
import { PeerBook, type PeerStanding } from '../cluster/peer-book';
import { refuseOutsideRegions } from '../cluster/region-change';
import { ReplicaGc } from '../features/membership/replica-gc';
import { Router } from '../cluster/router';
import { ReplicatedAccessDocuments } from '../features/access/access-documents';
import type { Balancer } from '../features/balance/balancer';
import { LoadMeter } from '../features/balance/load-meter';
import { WatchedHistory } from '../features/changes/watched-history';
import { ClaimService } from '../features/claims/claim-router';
import { Claims } from '../features/claims/claims';
import type { DataEraser } from '../features/erasure/data-eraser';
import type { Erasures } from '../features/erasure/erasures';
import type { SnapshotErasures } from '../features/erasure/snapshot-erasures';
import { Forks } from '../features/forks/forks';
import { Placements } from '../features/moves/placements';
import { Quotas } from '../features/quotas/quotas';
import type { Housekeeping } from '../features/retention/retention';
import type { NodeSnapshots } from '../features/snapshots/node-snapshots';
import { CombinedStreams } from '../features/streams/combined-streams';
import type { SnapshotReceiver } from '../group/catch-up/snapshot-receiver';
import { SnapshotSender } from '../group/catch-up/snapshot-sender';
import { homeGroupIds } from '../group/default-group';
import { Driver } from '../group/driver';
import { entryName } from '../group/entry-name';
import type { Replica } from '../group/replica';
import { ReplicaHost } from '../group/replica-host';
import { StateCorruption } from '../group/state-corruption';
import { PeerService } from '../peers/peer-service';
import { Outbox } from '../peers/raft-frame';
import { StateDiskFull } from '../ports';
import { encodeBody } from '../protocol/json-bodies';
import type { ReplicaStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import { DiskRelief } from '../features/disk-relief/disk-relief';
import type { Engine } from './engine';
import {
  electionTimeoutMs,
  leaderPatienceMs,
  NODE_TUNING,
  type NodeOptions,
  type NodeTuning,
} from './node-options';
import {
  balancerOf,
  dataEraserOf,
  erasuresOf,
  housekeepingOf,
  receiverOf,
  reconcilerOf,
  snapshotErasuresOf,
  snapshotsOf,
} from './node-parts';
import { ReplicatedEngine } from './replicated-engine';

/** One node: its replicas over one shared log, the event loop that drives them, its watchers, and its peer links. */
export class Node {
  readonly engine: Engine;
  readonly admin: ClusterAdmin;
  readonly directory: Directory;
  readonly quotas: Quotas;
  private readonly driver: Driver;
  private readonly hub: WatchHub;
  private readonly history: WatchedHistory;
  private readonly host: ReplicaHost;
  private readonly book: PeerBook;
  private readonly placements: Placements;
  private readonly replicaGc: ReplicaGc;
  private readonly sender: SnapshotSender;
  private readonly receiver: SnapshotReceiver;
  private readonly access: ReplicatedAccessDocuments;
  private readonly admission: Admission;
  private readonly writer: MetaWriter;
  private readonly reconciler: ClusterReconciler;
  private readonly balancer: Balancer;
  private readonly meter: LoadMeter;
  private readonly relief: DiskRelief;
  private readonly snapshots: NodeSnapshots;
  private readonly housekeeping: Housekeeping;
  private readonly building = new Set<GroupId>();
  private readonly dataEraser: DataEraser;
  private readonly erasures: Erasures;
  private readonly snapshotErasures: SnapshotErasures;
  private readonly claims: Claims;

  private readonly claimService: ClaimService;
  private readonly tuning: NodeTuning;
  private isReleased = false;
  private isOpened = false;
  private isStopping = false;

  static async open(options: NodeOptions): Promise<Node> {
    const { clock, network, identity, maxClockOffsetMs, observer } = options;
    const compared = new ComparedClock({
      ...{ clock, network, maxOffsetMs: maxClockOffsetMs, member: identity.member },
      onOff: (offsetMs) => observer.clockOff?.(offsetMs),
    });
    const node = new Node({ ...options, clock: compared });
    try {
      await node.begin();
    } catch (error) {
      await node.release();
      throw error;
    }
    return node;
  }

  private constructor(private readonly options: NodeOptions & { readonly clock: ComparedClock }) {
    const { clock, log, network, identity, digest } = options;
    const directory = (this.directory = new Directory(identity.founders, identity.homeGroups, identity.name));
    this.tuning = { ...NODE_TUNING, ...options.tuning };
    const driver = (this.driver = this.newDriver());
    const { member, founders, clusterId } = identity;
    this.history = this.newHistory();
    this.hub = this.newHub();
    this.host = this.newHost();
    this.sender = new SnapshotSender({
      clock,
      digest,
      replica: (group) => driver.get(group),
      mayHave: (group, to) => this.placements.regionPolicy.allows(group, to),
      chunkBytes: this.tuning.snapshotChunkBytes,
      idleMs: this.tuning.snapshotIdleMs,
    });
    this.receiver = receiverOf(options, this.tuning, { driver, building: this.building }, (replica) => {
      if (replica.group === META_GROUP) this.directoryChanged(replica);
      else this.hub.catchUp();
    });
    this.placements = new Placements({
      ...{ member: identity.member, region: options.address.region },
      ...{ directory, driver, network, clock, digest, host: this.host },
      onFatal: options.onFatal,
      onWarning: (what, error) => options.observer.warning(what, error),
    });
    this.claims = new Claims({ driver, clock, digest });

    this.quotas = this.newQuotas();
    this.book = new PeerBook({ ...options, directory });
    this.replicaGc = new ReplicaGc({
      member,
      directory,
      gather: () => this.admin.gather(),
      giveUp: (replica) => this.giveUp(replica),
    });
    const peers: PeerService = this.peerService();
    this.claimService = new ClaimService({ claims: this.claims, driver, network, peers });
    const holders = (group: GroupId): readonly MemberId[] => directory.holdersOf(group, founders);
    const writer = (this.writer = new MetaWriter(driver, clock, peers, leaderPatienceMs(options)));
    const shared = { clusterId, member, driver, directory, network, writer };
    this.admin = new ClusterAdmin({
      ...{ ...shared, region: options.address.region, founders, clock, log },
      balance: () => ({
        loads: this.meter.loads,
        isStopping: this.isStopping,
        balancer: this.balancer.report,
      }),
      erasure: () => ({
        ...this.dataEraser.report(),
        forgetting: this.host.isGivingUp || log.holdsForgotten || log.holdsAside,
        awaitsSnapshot: this.dataEraser.awaitsSnapshot && !this.snapshots.isWriting,
      }),
    });
    this.relief = new DiskRelief({ log, driver, member, gather: () => this.admin.gather() });
    this.access = new ReplicatedAccessDocuments(shared);
    this.admission = new Admission(shared);
    const parts = { driver, directory, writer, admin: this.admin, placements: this.placements };
    this.reconciler = reconcilerOf(options, this.tuning, parts);
    this.placements.start(writer, peers, () => this.admin.gather());
    this.snapshots = snapshotsOf(options, { ...parts, forwarding: peers, holders });
    this.meter = new LoadMeter(clock, this.tuning.balanceMs);
    this.balancer = balancerOf(options, this.tuning, parts, this.snapshots);
    const { host, snapshots, building } = this;
    this.dataEraser = dataEraserOf(options, { ...parts, host, snapshots, building });
    this.snapshotErasures = snapshotErasuresOf(options, parts, snapshots, () => this.isOpened);
    this.erasures = erasuresOf(options, parts, snapshots, this.snapshotErasures);
    this.housekeeping = housekeepingOf(options, this.tuning, {
      ...parts,
      snapshots: this.snapshots,
      onRound: () => this.tick(),
    });
    this.engine = this.newEngine(peers);
  }

  replicas(): readonly ReplicaStatus[] {
    return this.admin.status().replicas;
  }

  /** Responds to a node that is not a member, or may no longer be one: {@link Admission}, {@link Standing}. */
  async answerStranger(kind: number, question: Uint8Array): Promise<Uint8Array> {
    return kind === PeerKind.standing ? this.book.standing.answer(question) : this.admission.admit(question);
  }

  /** Whether a peer that has proven the secret is the node that the cluster has recorded under its member id. */
  knows(peer: { readonly memberId: MemberId; readonly incarnation: string }): PeerStanding {
    return this.book.knows(peer);
  }

  /** Offset of this node's wall clock from the median of its peers' clocks. */
  get clockAheadMs(): number {
    return this.options.clock.aheadMs;
  }

  /** Approximate size of all replicas' states on disk, in bytes. */
  stateBytes(): number {
    let bytes = 0;
    for (const replica of this.driver.all()) bytes += replica.store.bytes();
    return bytes;
  }

  watchStats(): WatchStats {
    return this.hub.stats();
  }

  private async begin(): Promise<void> {
    const { identity, log } = this.options;
    const held = log.groups();
    if (identity.begun && held.length === 0) {
      throw new StateCorruption('the log', 'it is missing, along with the votes and writes of this node');
    }
    this.book.connect();
    if (identity.founder && !identity.begun) {
      const voters = identity.founders.map(({ member }) => member);
      for (const group of [META_GROUP, ...homeGroupIds(this.directory.homeGroups)])
        await this.host.open(group, voters);
    } else {
      await this.host.removeLeftovers();
      const meta = await this.host.open(META_GROUP);
      this.directory.refresh(meta.store);
      refuseOutsideRegions(this.options.address.region, held, this.directory);
      for (const group of held) await this.host.open(group);
    }
    if (!identity.begun) await this.options.identities.save({ ...identity, begun: true });
    await this.snapshots.begin();
    this.isOpened = true;
    for (const replica of this.driver.all()) {
      // A single node leads at once, so that its clients don't have to wait for an election.
      await this.leadAlone(replica);
      if (replica.group === META_GROUP) this.directoryChanged(replica);
    }
  }

  private newDriver(): Driver {
    const { options } = this;
    const { log, clock, network } = options;
    const outbox = new Outbox(network);
    return new Driver({
      log,
      clock,
      tickMs: options.tickMs,
      readRetryMs: electionTimeoutMs(options),
      diskPatienceMs: leaderPatienceMs(options),
      onDiskHung: (isHung) => options.observer.diskHung?.(isHung),
      send: (replica, messages) => this.send(outbox, replica, messages),
      flushSent: () => outbox.flush(),
      onFatal: options.onFatal,
    });
  }

  private newHost(): ReplicaHost {
    const { options, driver } = this;
    const { identity, log, stores, digest, random, raft, replicaLimits: limits } = options;
    return new ReplicaHost({
      member: identity.member,
      driver,
      log,
      stores,
      replica: {
        tracer: options.tracer,
        clock: options.clock,
        commandLevel: () => this.directory.commandLevel,
        stagesOf: (replica) => [this.quotas.stage(replica), new CombinedStreams()],
        ...{ random, raft, limits, digest, homeGroups: this.directory.homeGroups },
        isSkipped: (group, entry) => this.isSkipped(group, entry),
        mayLead: (member, voters) => options.clock.mayLead(member, voters),
      },
      onChanges: (replica, changes) => {
        if (replica.group === META_GROUP) this.directoryChanged(replica, changes);
        else this.meter.count(replica.group, changes);
        this.history.applied(replica, changes);
      },
      onLeader: (group, leader, term) => {
        this.claims.leaderChanged(group);
        options.observer.leaderChanged(group, leader, term);
      },
      onOwnership: (replica) => {
        this.claims.ownershipChanged(replica);
        this.hub.endNamespaces((ns) => this.placements.isAway(ns, replica), 'region_changed');
      },
      onSnapshot: (replica, command) => this.snapshots.take(replica, command),
      onGone: (group) => {
        this.history.gone(group);
        return this.snapshots.forget(group);
      },
      onProposalFailed: (group, reason) => options.observer.proposalFailed?.(group, reason),
    });
  }

  private isSkipped(group: GroupId, entry: LogEntry): boolean {
    const { skippedEntries = [], observer } = this.options;
    if (skippedEntries.length === 0) return false;
    const name = entryName(group, entry);
    if (!skippedEntries.includes(name)) return false;
    const effect = new Error('this node now differs from every node that applies the entry');
    observer.warning(`skipped entry ${name}, as configured by RAFT_SKIP_ENTRIES`, effect);
    return true;
  }

  private newEngine(peers: PeerService): Engine {
    const { log, clock, identity } = this.options;
    const { driver, hub, history } = this;
    const namespaces = this.placements.admin(this.writer, () => this.admin.gather());
    const router: Pick<Engine, 'read' | 'write'> = {
      read: (...request) => this.engine.read(...request),
      write: (...request) => this.engine.write(...request),
    };
    return new ReplicatedEngine({
      ...{ driver, hub, history, log, clock, identity },
      routing: this.placements.routes,
      directory: this.directory,
      forwarding: peers,
      claims: this.claimService,
      router: new Router({
        driver,
        routing: this.placements.routes,
        directory: this.directory,
        forwarding: peers,
        clock,
        leaderPatienceMs: leaderPatienceMs(this.options),
      }),
      access: this.access,
      cluster: this.admin,
      namespaces,
      forks: new Forks({ ...this.options, namespaces, router }),
      snapshots: this.snapshots.operations,
      mismatches: () => this.snapshots.mismatches,
      bus: this.options.bus,
      onStopping: () => (this.isStopping = true),
      release: () => this.release(),
      stopGraceMs: this.tuning.stopGraceMs,
    });
  }

  private newQuotas(): Quotas {
    const { directory, driver, placements } = this;
    return new Quotas({
      ...this.options,
      directory,
      driver,
      groupOf: (ns) => placements.routes.groupOf(ns),
    });
  }

  private newHistory(): WatchedHistory {
    const { clock, random, network, digest, bus, identity, observer } = this.options;
    const { member, founders } = identity;
    const { driver, directory } = this;
    const shared = { driver, directory, founders, network, bus, clock, random, digest };
    return new WatchedHistory({
      ...{ ...shared, member },
      groupOf: (ns) => this.placements.routes.groupOf(ns),
      mayHave: (asker, group) => this.placements.regionPolicy.allows(group, asker),
      onWarning: (what, error) => observer.warning(what, error),
    });
  }

  private newHub(): WatchHub {
    const { clock, watchLimits, watchObserver } = this.options;
    const hub = new WatchHub({
      source: this.history,
      onWatched: (ns, watched) => this.history.watched(ns, watched),
      clock,
      limits: watchLimits,
      observer: watchObserver,
      defer: (task) => clock.soon(task),
    });
    this.history.feed(hub);
    return hub;
  }

  /**
   * Makes this node the leader of a group that it is the only voter of, and replays the group's log. The replayed
   * entries may add other voters: then an election needs them, and this doesn't wait for it.
   */
  private async leadAlone(replica: Replica): Promise<void> {
    const { clock, identity } = this.options;
    const isAlone = (): boolean => {
      const { voters } = replica.configuration;
      return voters.length === 1 && voters[0] === identity.member;
    };
    if (isAlone()) replica.campaign();
    while (isAlone() && !replica.isReadyLeader) {
      await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
    }
    if (isAlone()) await this.confirm(replica);
  }

  private peerService(): PeerService {
    const { identity, network, clock } = this.options;
    const nothing = new Uint8Array(0);
    type Answer = (from: MemberId, body: Uint8Array) => Promise<Uint8Array>;
    const others = new Map<number, Answer>([
      [PeerKind.status, (_, body) => Promise.resolve(this.answerStatus(body))],
      [PeerKind.nodes, () => Promise.resolve(this.book.answer())],
      [PeerKind.join, (_, body) => this.admission.admit(body)],
      [PeerKind.snapshotChunk, (from, body) => this.sender.serve(from, body)],
      [PeerKind.namespaceRows, (from, body) => this.placements.rows.serve(from, body)],
      ...this.history.answers,
      [PeerKind.snapshotPart, (_, body) => Promise.resolve(this.snapshots.answerPart(body))],
      [
        PeerKind.rewriteSnapshots,
        (from, body) => Promise.resolve(this.snapshotErasures.answerRewrite(from, body)),
      ],
      [
        PeerKind.erasureFilter,
        (from, body) => Promise.resolve(this.snapshotErasures.answerFilter(from, body)),
      ],
      [PeerKind.time, () => Promise.resolve(clock.answer())],
      [PeerKind.claim, (from, body) => this.claimService.serve(from, body)],
      [PeerKind.endClaim, (from, body) => this.claimService.end(from, body)],
      [PeerKind.transfer, (_, body) => Promise.resolve(this.admin.handOver(body)).then(() => nothing)],
    ]);
    return new PeerService({
      member: identity.member,
      network,
      driver: this.driver,
      clock,
      tracer: this.options.tracer,
      holders: (group) => this.directory.holdersOf(group, identity.founders),
      ask: (member) => this.admin.ask(member),
      regionPolicy: this.placements.regionPolicy,
      onPeer: (member, connected) => {
        clock.peerChanged(member, connected);
        if (!connected) this.claimService.peerLost(member);
      },
      onMissingReplica: (group) => this.hostIfWanted(group),
      onSnapshotOffer: (replica, message) => this.receiver.offer(replica, message),
      others,
    });
  }

  /** A status without a replica proves that the node has no data of its group, so a partial list must not be sent. */
  private answerStatus(request: Uint8Array): Uint8Array {
    if (!this.isOpened) throw new StateError('not_ready', 'The node is still opening its replicas.');
    if (request[0] === FOR_ERASURE[0]) this.dataEraser.isConfirming = true;
    return encodeBody(this.admin.status());
  }

  private send(outbox: Outbox, replica: Replica, messages: readonly Message[]): void {
    for (const message of messages) {
      // Nothing of a pinned group leaves its regions, even if its configuration has members elsewhere.
      if (!this.placements.regionPolicy.allows(replica.group, message.to)) continue;
      if (message.snapshot !== undefined) this.sender.offered(replica.group, message.to);
      outbox.add(replica.group, message);
    }
  }

  /**
   * A leader has sent a message to a replica that is not here. Creates the replica if this node should hold the group.
   */
  private hostIfWanted(group: GroupId): void {
    const wanted = this.isOpened ? this.directory.groups.get(group) : undefined;
    const { member } = this.options.identity;
    if (wanted === undefined || ![...wanted.voters, ...wanted.learners].includes(member)) return;
    if (!this.placements.regionPolicy.allows(group, member)) return;
    if (wanted.forming) return this.placements.begin();
    this.host.open(group).catch((error: unknown) => this.options.onFatal(error as Error));
  }

  private directoryChanged(meta: Replica, changes?: readonly ChangeBatch[]): void {
    this.access.follow(meta.store, changes);
    if (changes === undefined) this.directory.refresh(meta.store);
    else
      for (const ns of this.directory.follow(meta.store, changes))
        this.hub.endNamespace(ns, 'region_changed');
    this.refuseOutsideRegions();
    this.book.connect();
    this.hub.endNamespaces((ns) => !this.placements.routes.mayServe(ns), 'region_changed');
    this.placements.tick();
    this.reconciler.tick();
    const self = this.directory.nodes.get(this.options.identity.member);
    if (self?.state === 'removed') this.options.onRemoved();
  }

  /** A node that was restarted in another region must not serve the data that it holds from the old one. */
  private refuseOutsideRegions(): void {
    const held = [...this.driver.all()].map(({ group }) => group);
    refuseOutsideRegions(this.options.address.region, held, this.directory);
  }

  /** Periodic work: membership, this node's own document, a full disk, replicas that moved away. */
  private tick(): void {
    this.options.clock.tick([...this.driver.all()]);
    this.placements.tick();
    this.reconciler.tick();
    this.meter.tick();
    this.balancer.tick();
    this.history.tick();
    this.claims.tick();
    this.erasures.tick();
    // Until then, a replica that has data to erase may not be open yet.
    if (this.isOpened) this.dataEraser.tick();
    this.snapshots.tick();
    void this.book.announce(this.writer).catch(() => undefined);
    void this.relief.tick().catch(() => undefined);
    for (const replica of this.driver.all()) {
      if (replica.group === META_GROUP && replica.leader === NO_MEMBER) void this.book.askAround();
      void this.confirm(replica);
      this.replicaGc.tick(replica);
    }
  }

  /** A newly opened replica only finds out how far behind it is by a read from its leader. */
  private async confirm(replica: Replica): Promise<void> {
    if (replica.hasCaughtUp || replica.leader === NO_MEMBER) return;
    const deadlineMs = this.options.clock.monotonicMs() + FIRST_READ_TIMEOUT_MS;
    await replica.readLinearizable(() => undefined, deadlineMs).catch(() => undefined);
  }

  private giveUp(replica: Replica): void {
    if (this.isReleased || this.driver.get(replica.group) !== replica) return;
    // A state that is being installed would outlive the replica.
    if (this.building.has(replica.group)) return;
    if (this.options.backups?.saveLog(replica.group, replica.applied) === 'waiting') return;
    this.host.destroy(replica).catch((error: unknown) => this.options.onFatal(error as Error));
  }

  private async release(): Promise<void> {
    this.isReleased = true;
    this.driver.stop();
    this.history.stop();
    this.housekeeping.stop();
    this.erasures.stop();
    this.sender.stop();
    this.receiver.stop();
    await Promise.all([this.dataEraser.stop(), this.snapshots.stop()]);
    await this.options.bus?.close();
    await this.options.network.close();
    await this.host.settled();
    const stores = [...this.driver.all()].map((replica) => replica.store);
    for (const store of stores) {
      await store.flush().catch((error: unknown) => {
        // The log still has these writes.
        if (!(error instanceof StateDiskFull)) throw error;
      });
    }
    try {
      await this.options.log.close();
    } finally {
      for (const store of stores) await store.close();
    }
  }
}

/** After a crash, the first read of a single node waits until the log has been replayed. */
const FIRST_READ_TIMEOUT_MS = 300_000;
const LOOK_AGAIN_MS = 1;
