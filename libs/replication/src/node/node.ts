import { type ChangeBatch, type MemberId, META_GROUP, NO_MEMBER, type GroupId } from '#contracts';
import { type ConfState, LostEntries } from '#raft';
import type { WatchStats } from '#watch';
import type { ClusterAdmin } from '../cluster/cluster-admin';
import type { Directory } from '../cluster/directory';
import { hasOtherNodes } from '../cluster/shards';
import type { NodeContext } from '../cluster/node-context';
import type { NodePart } from '../cluster/node-part';
import type { PeerStanding } from '../cluster/peer-book';
import { refuseOutsideRegions } from '../cluster/region-change';
import { StateDeleted } from '../group/damaged-groups';
import { homeGroupIds } from '../group/default-group';
import type { Replica } from '../group/replica';
import { StateCorruption } from '../group/state-corruption';
import type { DiskStatus } from '../protocol/disk-reports';
import type { GroupDamage, ReplicaStatus } from '../protocol/node-status';
import { PeerKind } from '../protocol/peer-kinds';
import type { Engine } from './engine';
import { type CoreSettings, NodeCore } from './node-core';
import { NODE_TUNING, type NodeOptions } from './node-options';
import { type Features, featuresOf } from './parts';
import { replicatedEngine } from './replicated-engine';
import { Shutdown } from './shutdown';

/** After a crash, the first read of a single node waits until the log has been replayed. */
const FIRST_READ_TIMEOUT_MS = 300_000;
const LOOK_AGAIN_MS = 1;

/** One node: opens its replicas over one shared log, and gives its parts and jobs their ticks. */
export class Node {
  readonly engine: Engine;
  readonly admin: ClusterAdmin;
  readonly directory: Directory;
  private readonly core: NodeCore;
  private readonly context: NodeContext;
  private readonly parts: NodePart[] = [];
  private readonly operations: Features['operations'];
  private readonly shutdown: Shutdown;
  private cancelTick: () => void = () => undefined;
  private isOpened = false;
  private isRemoved = false;

  static async open(options: NodeOptions): Promise<Node> {
    const node = new Node({ ...options, ...NODE_TUNING, ...options.tuning });
    try {
      await node.begin();
    } catch (error) {
      await node.shutdown.release();
      throw error;
    }
    return node;
  }

  private constructor(private readonly options: CoreSettings) {
    const { parts } = this;
    this.core = new NodeCore(
      { ...options, onRemoved: () => this.leave() },
      {
        parts,
        isOpened: () => this.isOpened,
        isStopping: () => this.shutdown.hasBegun,
        onDocuments: (meta, changes) => this.documentsChanged(meta, changes),
      },
    );
    const context = (this.context = this.core.context);
    const features = featuresOf(context, options);
    parts.push(this.core, ...features.parts, { stop: () => this.cancelTick() });
    this.operations = features.operations;
    this.admin = context.admin;
    this.directory = context.directory;
    this.shutdown = new Shutdown({ context, parts, stopGraceMs: options.stopGraceMs });
    this.engine = replicatedEngine(context, features, this.shutdown);
    this.scheduleTick();
  }

  get quotas(): Features['operations']['quotas'] {
    return this.operations.quotas;
  }

  get triggers(): Features['operations']['triggers'] {
    return this.operations.triggers;
  }

  get runs(): Features['operations']['runs'] {
    return this.operations.runs;
  }

  damage(): readonly GroupDamage[] {
    return this.operations.damage();
  }

  replicas(): readonly ReplicaStatus[] {
    return this.admin.replicas();
  }

  /** The configuration that Raft counts quorums with. While applying pauses, it is ahead of the one in the status. */
  raftConfiguration(group: GroupId): ConfState | undefined {
    return this.context.driver.get(group)?.status().confState;
  }

  /** Responds to a node that is not a member, or may no longer be one: {@link Joins}, {@link Standing}. */
  async answerStranger(kind: number, question: Uint8Array): Promise<Uint8Array> {
    return kind === PeerKind.standing
      ? this.core.book.standing.answer(question)
      : this.core.joins.admit(question);
  }

  /** Whether a peer that has proven the secret is the node that the cluster has recorded under its member id. */
  knows(peer: { readonly memberId: MemberId; readonly incarnation: string }): PeerStanding {
    return this.core.book.knows(peer);
  }

  diskStatus(): DiskStatus {
    return this.context.disk.status();
  }

  /** Approximate size of all replicas' states on disk, in bytes. */
  stateBytes(): number {
    let bytes = 0;
    for (const replica of this.context.driver.all()) bytes += replica.store.bytes();
    return bytes;
  }

  watchStats(): WatchStats {
    return this.operations.watches.stats();
  }

  private async begin(): Promise<void> {
    const { identity, log, host, driver, directory, region } = this.context;
    const held = log.groups();
    if (identity.begun && held.length === 0) {
      throw new LostEntries('the log is missing, along with the votes and writes of this node');
    }
    this.core.book.connect();
    if (identity.founder && !identity.begun) {
      const voters = identity.founders.map(({ member }) => member);
      for (const group of [META_GROUP, ...homeGroupIds(directory.homeGroups)]) await host.open(group, voters);
    } else {
      await this.operations.partialCopies.deleteAtStart();
      await host.removeLeftovers();
      directory.refresh((await this.openMeta()).store);
      refuseOutsideRegions(region, held, directory);
      for (const group of held) if (group !== META_GROUP) await this.openStored(group);
    }
    if (!identity.begun) await this.options.identities.save({ ...identity, begun: true });
    for (const part of this.parts) await part.begin?.();
    this.isOpened = true;
    for (const replica of driver.all()) {
      // A single node leads at once, so that its clients don't have to wait for an election.
      await this.leadAlone(replica);
      if (replica.group === META_GROUP) this.documentsChanged(replica);
    }
  }

  /** A node of a cluster starts without a corrupt state, and gets another node's copy. */
  private async openStored(group: GroupId): Promise<void> {
    const { host, identity, damaged } = this.context;
    await host.recognizeDeleted(group);
    if (damaged.get(group) instanceof StateDeleted) return;
    await (hasOtherNodes(identity) ? host.openUnlessCorrupt(group) : host.open(group));
  }

  /** Waits for the repair of a corrupt state, because all other groups need its documents. */
  private async openMeta(): Promise<Replica> {
    const { driver, clock } = this.context;
    await this.openStored(META_GROUP);
    for (;;) {
      const meta = driver.get(META_GROUP);
      if (meta !== undefined) return meta;
      await new Promise<void>((resolve) => clock.after(this.options.tickMs, resolve));
    }
  }

  /**
   * Makes this node the leader of a group that it is the only voter of, and replays the group's log. The replayed
   * entries may add other voters: then an election needs them, and this doesn't wait for it.
   */
  private async leadAlone(replica: Replica): Promise<void> {
    const { clock, identity } = this.options;
    const isAlone = (): boolean => {
      const { voters } = replica.configuration;
      // The replica of a group that has ended is deleted during the start.
      if (this.context.driver.get(replica.group) !== replica) return false;
      return voters.length === 1 && voters[0] === identity.member && !replica.isStalled && !replica.guard;
    };
    if (isAlone()) replica.campaign();
    while (isAlone() && !replica.isReadyLeader) {
      await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
    }
    if (isAlone()) await this.confirm(replica);
  }

  /** A newly opened replica only finds out how far behind it is by a read from its leader. */
  private async confirm(replica: Replica): Promise<void> {
    if (replica.hasCaughtUp || replica.leader === NO_MEMBER) return;
    const deadlineMs = this.options.clock.monotonicMs() + FIRST_READ_TIMEOUT_MS;
    await replica.readLinearizable(() => undefined, deadlineMs).catch(() => undefined);
  }

  private scheduleTick(): void {
    this.cancelTick = this.options.clock.after(this.options.housekeepingMs, () => {
      this.scheduleTick();
      for (const part of this.parts) {
        try {
          part.tick?.();
        } catch (error) {
          // The store has reported it.
          if (!(error instanceof StateCorruption)) throw error;
        }
      }
      this.context.jobs.tick();
      for (const replica of this.context.driver.all()) void this.confirm(replica);
      if (this.isRemoved) this.leave();
    });
  }

  private documentsChanged(meta: Replica, changes?: readonly ChangeBatch[]): void {
    const { directory, driver, region, member } = this.context;
    if (changes === undefined) directory.refresh(meta.store);
    const rerouted = changes === undefined ? new Set<string>() : directory.follow(meta.store, changes);
    // A node that was restarted in another region must not serve the data that it holds from the old one.
    const held = [...driver.all()].map(({ group }) => group);
    refuseOutsideRegions(region, held, directory);
    for (const part of this.parts) part.directoryChanged?.({ meta, changes, rerouted });
    if (directory.nodes.get(member)?.state === 'removed') this.leave();
  }

  private leave(): void {
    this.isRemoved = true;
    if (this.parts.every((part) => part.mayLeave?.() ?? true)) this.options.onRemoved();
  }
}
