import {
  type ChangeBatch,
  type GroupId,
  type LogEntry,
  type MemberId,
  META_GROUP,
  NO_MEMBER,
  StateError,
} from '#contracts';
import { type Message, MessageType } from '#raft';
import { Admission } from '../admission/admission';
import { ClusterAdmin, type ClusterAdminOptions } from '../cluster/cluster-admin';
import { Directory } from '../cluster/directory';
import { GroupFounder } from '../cluster/group-founder';
import { FormerHolders } from '../cluster/former-holders';
import { nearestHolders, roundTripToRegionOf } from '../cluster/holders';
import { knownMembers } from '../cluster/identity';
import { Joins } from '../cluster/joins';
import { MetaWriter } from '../cluster/meta-writer';
import type { NodeContext } from '../cluster/node-context';
import type { NodePart, PeerRequests } from '../cluster/node-part';
import { PeerBook } from '../cluster/peer-book';
import { RegionPolicy } from '../cluster/region-policy';
import { needsReplica } from '../cluster/replica-needs';
import { Router } from '../cluster/router';
import { RouteTable } from '../cluster/routing';
import { nodeOf } from '../cluster/shards';
import { TrustedClock } from '../cluster/trusted-clock';
import { DiskAccount } from '../disk/disk-account';
import { DownloadServer } from '../group/catch-up/download-server';
import { Downloads } from '../group/catch-up/downloads';
import { SnapshotReceiver } from '../group/catch-up/snapshot-receiver';
import { SnapshotSender } from '../group/catch-up/snapshot-sender';
import { CopySizes } from '../group/copies/copy-sizes';
import { BacklogRoom } from '../group/catch-up/backlog-room';
import { StateCopies } from '../group/copies/state-copies';
import { DamagedGroups } from '../group/damaged-groups';
import { Driver } from '../group/driver';
import { entryName } from '../group/entry-name';
import { LostEntriesGuard } from '../group/lost-entries';
import type { Replica } from '../group/replica';
import { ReplicaHost } from '../group/replica-host';
import { SkippingClock } from '../group/skipping-clock';
import { Jobs } from '../jobs/jobs';
import { PeerService } from '../peers/peer-service';
import { Outbox } from '../peers/raft-frame';
import { encodeBody } from '../protocol/json-bodies';
import type { NodeStatus, ReplicaStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import { electionTimeoutMs, leaderPatienceMs, type NodeOptions, type NodeTuning } from './node-options';

/** The events of the lower tiers that the node handles. */
export interface CoreEvents extends Pick<NodeContext, 'isOpened' | 'isStopping'> {
  /** The parts of the node. The list is filled before the first replica opens. */
  readonly parts: readonly NodePart[];
  /** The meta group has applied changes, or installed a whole state. */
  readonly onDocuments: (meta: Replica, changes?: readonly ChangeBatch[]) => void;
}

export type CoreSettings = NodeOptions & NodeTuning;

type CoreContext = NodeContext & { readonly forwarding: PeerService };

const NOTHING = new Uint8Array(0);
/** A disk counts as slow after half of this many election timeouts, so one stall of a second or two doesn't count. */
const SYNC_WINDOW_ELECTIONS = 5;

/** Connects the tiers below the features: replicas, peer links, documents and routes. It is the first part of a node. */
export class NodeCore implements NodePart {
  readonly context: CoreContext;
  readonly requests: PeerRequests;
  readonly book: PeerBook;
  readonly joins: Joins;
  private readonly building = new Set<GroupId>();
  private readonly founder: GroupFounder;
  private readonly sender: SnapshotSender;
  private readonly receiver: SnapshotReceiver;

  constructor(
    private readonly settings: CoreSettings,
    private readonly events: CoreEvents,
  ) {
    const context = (this.context = this.newContext());
    const { identity, driver, regionPolicy, member, admin } = context;
    this.book = new PeerBook({ ...settings, directory: context.directory });
    this.joins = new Joins({ ...context, clusterId: identity.clusterId });
    this.founder = new GroupFounder({ ...context, mayHold: (group) => regionPolicy.allows(group, member) });
    this.sender = new SnapshotSender({
      ...context,
      replica: (group) => driver.get(group),
      mayHave: (group, to) => regionPolicy.allows(group, to),
      chunkBytes: settings.snapshotChunkBytes,
      idleMs: settings.snapshotIdleMs,
    });
    this.receiver = new SnapshotReceiver({
      ...context,
      step: (replica, message) => driver.step(replica, message),
      attempts: settings.snapshotChunkAttempts,
      onInstalled: context.onStateReplaced,
    });
    context.downloadServer.register(PeerKind.snapshotChunk, (from, body) => this.sender.download(from, body));
    this.requests = {
      [PeerKind.status]: (_, body) => this.answerStatus(body),
      [PeerKind.nodes]: () => this.book.answer(),
      [PeerKind.join]: (_, body) => this.joins.admit(body),
      [PeerKind.snapshotChunk]: (from, body) => this.sender.serve(from, body),
      [PeerKind.downloadRange]: (from, body) => context.downloadServer.serve(from, body),
      [PeerKind.copySize]: (_, body) => context.copySizes.serve(body),
      [PeerKind.transfer]: (_, body) => {
        admin.handOver(body);
        return NOTHING;
      },
    };
  }

  tick(): void {
    const { driver, writer, forwarding } = this.context;
    forwarding.pending.tick();
    this.founder.tick();
    this.receiver.tick();
    this.context.downloadServer.tick();
    void this.book.announce(writer).catch(() => undefined);
    if (driver.get(META_GROUP)?.leader === NO_MEMBER) void this.book.askAround();
  }

  async stop(): Promise<void> {
    this.context.downloadServer.stop();
    this.sender.stop();
    this.receiver.stop();
    this.context.copySizes.stop();
    await this.context.jobs.stop();
  }

  directoryChanged(): void {
    this.book.connect();
    this.founder.tick();
  }

  leaderChanged(): void {
    this.context.forwarding.pending.abandonReplaced();
  }

  status(): Partial<NodeStatus> {
    const { disk, directory } = this.context;
    const status = disk.status();
    // The status reaches all regions, which only have the names of namespaces with documents.
    const waits = status.waits.map(({ ns, ...wait }) =>
      ns !== undefined && directory.namespaces.has(ns) ? { ns, ...wait } : wait,
    );
    return { disk: { ...status, waits } };
  }

  private newContext(): CoreContext {
    const { identity, clock, random, digest, log, stores, network, observer, onFatal } = this.settings;
    const { region } = this.settings.address;
    const { parts, isOpened, isStopping } = this.events;
    const { member, founders, clusterId } = identity;
    const patienceMs = leaderPatienceMs(this.settings);
    const directory = new Directory(founders, identity.homeGroups, identity.name);
    const time = new TrustedClock({ ...this.settings, members: () => this.book.members() });
    const clocks = { time, logClock: new SkippingClock(time) };
    const admission = new Admission(clock, observer.waits);
    const driver = this.newDriver(admission);
    const damaged = this.newDamagedGroups();
    const regionPolicy = new RegionPolicy(directory, { member, region });
    const routing = new RouteTable(directory, region, {
      wereCurrent: () => driver.get(META_GROUP)?.hasCaughtUp === true,
      areFollowed: () => (driver.get(META_GROUP)?.leader ?? NO_MEMBER) !== NO_MEMBER,
    });
    const base = { identity, member, region, clock, random, digest, log, stores, network, driver, directory };
    const isDistant = (other: MemberId): boolean =>
      (time.roundTripMs(other) ?? roundTripToRegionOf(other, this.context) ?? -1) >= this.settings.distantMs;
    const planned = (group: GroupId) => nearestHolders(group, { directory, founders }, isDistant);
    const former = new FormerHolders({ clock, planned, gather: () => this.context.gather() });
    const holders = (group: GroupId) => former.of(group) ?? planned(group);
    const forwarding = new PeerService({
      ...base,
      admission,
      regionPolicy,
      tracer: this.settings.tracer,
      holders,
      onUnserved: (group) => former.lookUp(group),
      isDistant,
      ask: (other) => this.context.admin.ask(other),
      onPeer: (other, isConnected) => parts.forEach((part) => part.peerChanged?.(other, isConnected)),
      onMissingReplica: (group) => this.hostIfWanted(group),
      onSnapshotOffer: (replica, message) => this.receiver.offer(replica, message),
      handlerOf: (kind) => parts.map(({ requests }) => requests?.[kind as PeerKind]).find(Boolean),
    });
    const writer = new MetaWriter(driver, clock, forwarding, patienceMs);
    const admin = new ClusterAdmin({
      ...base,
      clusterId,
      programVersion: this.settings.programVersion,
      founders: knownMembers(identity),
      writer,
      ...reportsOf(parts),
    });
    const isLost = (group: GroupId): boolean =>
      (damaged.has(group) || driver.get(group)?.lacksEntries === true) &&
      holders(group).every((holder) => holder === member);
    return {
      ...base,
      jobs: this.newJobs(),
      ...this.newDiskAccount(driver),
      ...this.newDownloads(directory),
      admission,
      ...clocks,
      host: this.newHost(driver, directory, damaged, clocks),
      building: this.building,
      damaged,
      copyState: (group, from, into) => this.receiver.copy(group, from, into),
      forwarding,
      writer,
      regionPolicy,
      routing,
      router: new Router({ ...base, routing, forwarding, isLost, leaderPatienceMs: patienceMs }),
      admin,
      holders,
      isDistant,
      roundTripMs: (other) => time.roundTripMs(other),
      gather: () => admin.gather(),
      isOpened,
      isStopping,
      onStateReplaced: (replica) => {
        if (replica.group === META_GROUP) this.events.onDocuments(replica);
        for (const part of parts) part.stateReplaced?.(replica);
      },
      onWarning: (what, error) => observer.warning(what, error),
      onFatal,
    };
  }

  private newJobs(): Jobs {
    const { clock, log, stores, scratch, observer, onFatal } = this.settings;
    const jobs = new Jobs({
      clock,
      isDiskLow: () => log.space() === 'low',
      onWarning: (what, error) => observer.warning(what, error),
      onFatal,
    });
    stores.jobs = scratch.jobs = jobs;
    return jobs;
  }

  private newDamagedGroups(): DamagedGroups {
    const { observer, stores } = this.settings;
    const damaged = new DamagedGroups((group, error) => observer.corruptionFound?.(error, group));
    stores.onCorruption = (group, error) => damaged.report(group, error);
    return damaged;
  }

  private newDiskAccount(driver: Driver): Pick<NodeContext, 'disk' | 'copySizes' | 'stateCopies'> {
    const { identity, log, stores, network, clock, logBytes, snapshotPolicy } = this.settings;
    const { member } = identity;
    const disk = new DiskAccount({
      node: nodeOf(identity.name),
      log,
      clock,
      // The log keeps all entries since the newest snapshot.
      logLimitBytes: snapshotPolicy.intervalMs > 0 ? Math.max(logBytes, snapshotPolicy.logBytes) : logBytes,
      otherShards: async () => (await this.context.admin.askOtherShards()).flatMap(({ disk }) => disk ?? []),
    });
    const copySizes = new CopySizes({ member, driver, stores, network, clock });
    const stateCopies = new StateCopies({
      disk,
      sizes: copySizes,
      stores,
      driver,
      needsReplica: (group) => this.needsReplica(group),
    });
    return { disk, copySizes, stateCopies };
  }

  private newDownloads(directory: Directory): Pick<NodeContext, 'downloads' | 'downloadServer'> {
    const { network, clock, random, transferResumeMs: resumeMs } = this.settings;
    const downloads = new Downloads({
      network,
      clock,
      random,
      resumeMs,
      commandLevel: () => directory.commandLevel,
      rangeBytes: this.settings.snapshotChunkBytes,
      timeoutMs: this.settings.snapshotChunkTimeoutMs,
    });
    const idleMs = this.settings.snapshotIdleMs;
    return { downloads, downloadServer: new DownloadServer({ network, clock, idleMs, resumeMs }) };
  }

  private newBacklogRoom(group: GroupId): BacklogRoom {
    const { log, disk, clock } = this.context;
    return new BacklogRoom({ group, log, disk, clock, needsReplica: () => this.needsReplica(group) });
  }

  private async needsReplica(group: GroupId): Promise<boolean> {
    return needsReplica(group, this.context.member, await this.context.gather());
  }

  private newDriver(queues: Admission): Driver {
    const { settings } = this;
    const { log, clock, network } = settings;
    const outbox = new Outbox(network);
    return new Driver({
      log,
      clock,
      queues,
      tickMs: settings.tickMs,
      readRetryMs: electionTimeoutMs(settings),
      diskPatienceMs: leaderPatienceMs(settings),
      syncWindowTicks: SYNC_WINDOW_ELECTIONS * settings.raft.electionTimeoutTicks,
      onDiskHung: (isHung) => settings.observer.diskHung?.(isHung),
      send: (replica, messages) => this.send(outbox, replica, messages),
      flushSent: () => outbox.flush(),
      onFatal: settings.onFatal,
    });
  }

  private newHost(
    driver: Driver,
    directory: Directory,
    damaged: DamagedGroups,
    { time, logClock }: Pick<NodeContext, 'time' | 'logClock'>,
  ): ReplicaHost {
    const { identity, log, stores, clock, digest, random, raft, replicaLimits, tracer, observer } =
      this.settings;
    const { parts, onDocuments } = this.events;
    // Ends before the shortest election timeout, so that promises never delay a failover.
    const promiseMs = this.settings.grantsLeases
      ? electionTimeoutMs(this.settings) - this.settings.tickMs
      : 0;
    return new ReplicaHost({
      member: identity.member,
      driver,
      log,
      stores,
      damaged,
      building: this.building,
      guards: new Map(identity.lostEntries?.map(({ group, ...last }) => [group, new LostEntriesGuard(last)])),
      replica: {
        tracer,
        clock,
        time: logClock,
        random,
        raft: { ...raft, hasBacklogRoom: (member) => this.settings.network.hasBulkRoom?.(member) ?? true },
        digest,
        limits: replicaLimits,
        homeGroups: directory.homeGroups,
        lease: { promiseMs, inheritedUntilMs: identity.begun ? clock.monotonicMs() + promiseMs : -Infinity },
        acceptsLease: (ns) => directory.settingsOf(ns)?.reads === 'lease',
        commandLevel: () => directory.commandLevel,
        stagesOf: (replica) => parts.flatMap((part) => part.stage?.(replica) ?? []),
        isSkipped: (group, entry) => this.isSkipped(group, entry),
        mayLead: (member, voters) => time.mayLead(member, voters),
      },
      newBacklogRoom: (group) => this.newBacklogRoom(group),
      onChanges: (replica, changes) => {
        if (replica.group === META_GROUP) onDocuments(replica, changes);
        for (const part of parts) part.applied?.(replica, changes);
      },
      onLeader: (group, leader, term) => {
        for (const part of parts) part.leaderChanged?.(group);
        observer.leaderChanged(group, leader, term);
      },
      onOwnership: (replica) => parts.forEach((part) => part.ownershipChanged?.(replica)),
      onSnapshot: (replica, command) => parts.forEach((part) => part.snapshotNamed?.(replica, command)),
      onGone: async (group) => {
        await Promise.all(parts.map(async (part) => part.replicaGone?.(group)));
      },
      onProposalFailed: (group, reason) => observer.proposalFailed?.(group, reason),
    });
  }

  private isSkipped(group: GroupId, entry: LogEntry): boolean {
    const { skippedEntries = [], observer } = this.settings;
    if (skippedEntries.length === 0) return false;
    const name = entryName(group, entry);
    if (!skippedEntries.includes(name)) return false;
    const effect = new Error('this node now differs from every node that applies the entry');
    observer.warning(`skipped entry ${name}, as configured by RAFT_SKIP_ENTRIES`, effect);
    return true;
  }

  /** A status without a replica proves that the node has no data of its group, so a partial list must not be sent. */
  private answerStatus(request: Uint8Array): Uint8Array {
    if (!this.events.isOpened()) throw new StateError('not_ready', 'The node is still opening its replicas.');
    return encodeBody(this.context.admin.status(request));
  }

  private send(outbox: Outbox, replica: Replica, messages: readonly Message[]): void {
    for (const message of messages) {
      // Nothing of a pinned group leaves its regions, even if its configuration has members elsewhere.
      if (!this.context.regionPolicy.allows(replica.group, message.to)) continue;
      if (message.snapshot !== undefined) this.sender.offered(replica.group, message.to);
      if (message.type === MessageType.append && replica.hasBacklog(message.to))
        outbox.sendBacklog(replica.group, message);
      else outbox.add(replica.group, message);
    }
  }

  /** A leader has sent a message to a replica that is not here. Creates it if this node should hold the group. */
  private hostIfWanted(group: GroupId): void {
    const { directory, member, regionPolicy, host, damaged, isOpened, onFatal } = this.context;
    const wanted = isOpened() && !damaged.has(group) ? directory.groups.get(group) : undefined;
    if (wanted === undefined || ![...wanted.voters, ...wanted.learners].includes(member)) return;
    if (!regionPolicy.allows(group, member)) return;
    if (wanted.forming) return this.founder.tick();
    host.open(group).catch((error: unknown) => onFatal(error as Error));
  }
}

/** Collects the fields that the parts add to the status of their node, and of each replica. */
function reportsOf(parts: readonly NodePart[]): Pick<ClusterAdminOptions, 'reports' | 'replicaReports'> {
  return {
    reports: (request) =>
      parts.reduce<Partial<NodeStatus>>((all, part) => ({ ...all, ...part.status?.(request) }), {}),
    replicaReports: (replica) =>
      parts.reduce<Partial<ReplicaStatus>>((all, part) => ({ ...all, ...part.replicaStatus?.(replica) }), {}),
  };
}
