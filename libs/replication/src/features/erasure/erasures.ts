import {
  type Command,
  type ErasureReport,
  type GivenUp,
  type GroupId,
  logIndex,
  type NodeConfirmation,
  StateError,
} from '#contracts';
import {
  awaitsSnapshots,
  dueErasure,
  type Erasure,
  type ErasureRound,
  hasErasedNothing,
  isRoundOpen,
  nextErasingNamespace,
  type PendingErasure,
  pendingErasures,
  readApplied,
  readErasureRound,
  readNamespace,
} from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { earlierGroups, joinGivenUp } from '../../cluster/earlier-groups';
import { expectedMembers } from '../../cluster/expected-members';
import type { MetaWriter } from '../../cluster/meta-writer';
import { isMoved } from '../../errors';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { pauseAfter } from '../../group/step-pace';
import type { NodeTime } from '../../group/log-time';
import type { Clock } from '../../ports';
import { REWRITING_LEVEL } from '../../protocol/levels';
import type { NodeStatus } from '../../protocol/node-status';
import type { SnapshotErasures } from './snapshot-erasures';

export interface ErasuresOptions {
  readonly driver: Driver;
  readonly directory: Directory;
  readonly clock: Clock;
  readonly time: NodeTime;
  /** Rounds that a group may use at once. It regains this many in a day. */
  readonly roundsPerDay: number;
  readonly writer: Pick<MetaWriter, 'refreshed' | 'writeNamespace'>;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  readonly snapshots: Pick<SnapshotErasures, 'request'>;
  readonly takeSnapshot: () => Promise<unknown>;
  readonly onWarning: (what: string, error: Error) => void;
}

const DAY_MS = 86_400_000;
const STEP = { limit: 256, limitBytes: 1_048_576 } as const;
const STEP_TIMEOUT_MS = 10_000;
/** A run ends after this many namespaces in a row had no work; the next run continues behind them. */
const IDLE_NAMESPACES = 16;
const SNAPSHOT_PAUSE_MS = 3_000;

/**
 * Carries out the erasures of the groups that this node leads:
 *
 * 1. steps remove the rows, with namespaces taking turns;
 * 2. every node rewrites its named snapshots, while the state still has the filter; then steps remove the filter;
 * 3. a round opens, and the `DataEraser` of each node rewrites its files of the group;
 * 4. the confirmations of all nodes end the round;
 * 5. a last step turns each erasure of the round into its receipt.
 *
 * All progress is in the group's state, so a new leader continues from there.
 */
export class Erasures {
  private readonly removing = new Set<Replica>();
  private readonly confirming = new Set<Replica>();
  private readonly nextNamespace = new WeakMap<Replica, number>();
  private readonly snapshots = new WeakMap<Replica, { readonly count: number; readonly nextMs: number }>();
  private isStopped = false;

  constructor(private readonly options: ErasuresOptions) {}

  /** Starts the due work; called periodically. */
  tick(): void {
    for (const replica of this.options.driver.all()) {
      this.start(this.removing, replica, () => this.advanceErasures(replica));
      this.start(this.confirming, replica, () => this.advanceRound(replica));
    }
  }

  stop(): void {
    this.isStopped = true;
  }

  private start(busy: Set<Replica>, replica: Replica, work: () => Promise<void>): void {
    if (busy.has(replica) || !this.leads(replica)) return;
    busy.add(replica);
    void work()
      .catch((error: unknown) => {
        if (!(error instanceof StateError) && this.leads(replica))
          this.options.onWarning('an erasure failed; retrying', error as Error);
      })
      .finally(() => busy.delete(replica));
  }

  private async advanceErasures(replica: Replica): Promise<void> {
    const idle = new Set<number>();
    while (idle.size < IDLE_NAMESPACES && this.leads(replica)) {
      const from = this.nextNamespace.get(replica) ?? 0;
      const next = nextErasingNamespace(replica.store, from);
      if (next ? idle.has(next.number) : from === 0) return;
      this.nextNamespace.set(replica, next ? next.number + 1 : 0);
      if (!next) continue;
      if (next.ns !== undefined && (await this.takeStep(replica, next.ns, next.number))) idle.clear();
      else idle.add(next.number);
    }
  }

  /** Returns whether the namespace had work. */
  private async takeStep(replica: Replica, ns: string, number: number): Promise<boolean> {
    const { clock } = this.options;
    const startMs = clock.monotonicMs();
    const due = dueErasure(replica.store, { ns, number }, replica.time.nowMs(), awaitsSnapshots);
    if (!due || (due.phase === 'files' && !(await this.clearOtherGroups(replica, ns, due)))) return false;
    const givenUp = due.phase === 'files' ? await this.lossesOf(replica, ns, due) : [];
    if (!(await this.proposeStep(replica, ns, due, { givenUp }))) return false;
    // Any client can start an erasure, so it also leaves time for reads and for other groups.
    const pauseMs = pauseAfter({ tookMs: clock.monotonicMs() - startMs, others: 1 });
    await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    return true;
  }

  /** Has the earlier groups of a namespace rewrite their files. Returns whether none has bytes of it any more. */
  private async clearOtherGroups({ group, store }: Replica, ns: string, erasure: Erasure): Promise<boolean> {
    const { writer, directory } = this.options;
    const isEmpty = hasErasedNothing(erasure, readNamespace(store, ns), readApplied(store));
    await writer.refreshed();
    const document = directory.namespaces.get(ns);
    if (document === undefined) return true;
    if (!this.isSettled(group, ns)) return false;
    const earlier = earlierGroups(document, directory);
    if (earlier.length === 0 || document.cleared === document.generation || isEmpty) return true;
    const scope = {
      index: logIndex(0),
      keepsBackups: true,
      ...(erasure.snapshots && { keepsObjects: true as const }),
    } as const;
    await writer.writeNamespace({
      ...document,
      cleared: document.generation,
      scrubbing: earlier.map((one) => ({ group: one, ...scope })),
    });
    return false;
  }

  private isSettled(group: GroupId, ns: string): boolean {
    const document = this.options.directory.namespaces.get(ns);
    if (document === undefined) return true;
    return (
      document.group === group &&
      document.movingTo === undefined &&
      document.erasing.length + document.scrubbing.length === 0
    );
  }

  /** Collects the restore points that an erasure has cost in its own group and in earlier ones, for its receipt. */
  private async lossesOf({ group }: Replica, ns: string, erasure: Erasure): Promise<readonly GivenUp[]> {
    const { gather, directory } = this.options;
    const rounds = (await gather()).flatMap((status) => status.rounds ?? []);
    return joinGivenUp([
      ...(erasure.givenUp ?? []),
      ...(directory.namespaces.get(ns)?.givenUp ?? []).filter(({ toMs }) => toMs >= erasure.startedMs),
      ...rounds.flatMap((one) => (one.group === group && one.round === erasure.round ? one.givenUp : [])),
    ]);
  }

  /**
   * Has all nodes rewrite their snapshots for the erasures of the next round. With `mayBegin`, all that wait for it
   * begin together. Returns whether the round must wait for them.
   */
  private async advanceSnapshots(replica: Replica, mayBegin: boolean): Promise<boolean> {
    const { directory, writer } = this.options;
    if (!nextErasingNamespace(replica.store, 0) || directory.commandLevel < REWRITING_LEVEL) return false;
    await writer.refreshed();
    if (!this.leads(replica)) return true;
    const all = pendingErasures(replica.store).filter(
      ({ ns }) => this.isSettled(replica.group, ns) && replica.proposals.accepts(ns),
    );
    const begun = all.filter(
      ({ erasure, isBlocked }) => erasure.phase === 'marks' && erasure.snapshots && !isBlocked,
    );
    const { number } = readErasureRound(replica.store);
    const isNextTaken = begun.length > 0 || all.some(({ erasure }) => erasure.round > number);
    const due = (mayBegin && !isNextTaken ? all : begun).filter(
      ({ erasure, isBlocked }) => awaitsSnapshots(erasure) && !isBlocked,
    );
    if (due.length > 0) await this.rewriteSnapshots(replica, due);
    return begun.length + due.length > 0;
  }

  private async rewriteSnapshots(replica: Replica, due: readonly PendingErasure[]): Promise<void> {
    const { directory, snapshots, time } = this.options;
    const { group, applied: index } = replica;
    const namespaces = [...new Set(due.map(({ ns }) => ns))].map((ns) => {
      const own = due.filter((one) => one.ns === ns);
      const visited = directory.namespaces.get(ns)?.visited ?? [];
      const [ids, groups] = [own.map(({ erasure }) => erasure.id), [group, ...visited]];
      return own.every(({ isEmpty }) => isEmpty)
        ? { ns, ids, groups: [], logs: groups }
        : { ns, ids, groups };
    });
    const nodes = expectedMembers(directory.nodes);
    const results = await Promise.all(
      nodes.map(({ member }) => snapshots.request(member, { group, index, namespaces })),
    );
    for (const { ns, erasure, isEmpty } of due) {
      // The nodes begin again, and then also rewrite their snapshots. Older releases can't apply this report.
      if (isEmpty && erasure.streams !== undefined && results.some((one) => one?.inLog?.includes(ns))) {
        await this.proposeStep(replica, ns, erasure, { snapshots: nodes, givenUp: [], isInLog: true });
        continue;
      }
      const confirmed = nodes.map((node, at) => {
        const earlierMs = erasure.snapshots?.find(({ member }) => member === node.member)?.erasedMs;
        return results[at] === undefined ? node : { ...node, erasedMs: earlierMs ?? time.nowMs() };
      });
      const givenUp = joinGivenUp([
        ...(erasure.givenUp ?? []),
        ...results.flatMap((one) => one?.givenUp ?? []),
      ]);
      // A new cluster has no documents of its nodes yet.
      if (nodes.length > 0 && JSON.stringify(confirmed) !== JSON.stringify(erasure.snapshots))
        await this.proposeStep(replica, ns, erasure, { snapshots: confirmed, givenUp });
    }
  }

  /** Returns false if the namespace is being moved away. */
  private async proposeStep(
    replica: Replica,
    ns: string,
    { id }: Erasure,
    report: ErasureReport,
  ): Promise<boolean> {
    const reported = this.options.directory.commandLevel >= REWRITING_LEVEL ? { report } : {};
    try {
      await this.propose(replica, { kind: 'erasureStep', ns, id, ...STEP, ...reported });
      return true;
    } catch (error) {
      if (isMoved(error)) return false;
      throw error;
    }
  }

  private async advanceRound(replica: Replica): Promise<void> {
    const { roundsPerDay, writer, gather, directory } = this.options;
    const round = readErasureRound(replica.store);
    // Erasures that were accepted before an operator disabled them still complete.
    const costMs = Math.floor(DAY_MS / Math.max(1, roundsPerDay));
    const command = { kind: 'erasureRound', round: round.confirmed.number + 1, costMs } as const;
    if (!isRoundOpen(round)) {
      this.snapshots.delete(replica);
      const isAllowed = round.spentUntilMs + costMs <= replica.time.nowMs() + DAY_MS;
      if (await this.advanceSnapshots(replica, isAllowed)) return;
      if (round.nextSince !== undefined && isAllowed)
        await this.propose(replica, { ...command, nodes: expectedMembers(directory.nodes) });
      return;
    }
    await writer.refreshed();
    const statuses = await gather();
    const nodes = this.confirmations(replica, round, statuses);
    // A new cluster has no documents of its nodes yet.
    if (nodes.length === 0) return;
    if (JSON.stringify(nodes) !== JSON.stringify(round.nodes))
      await this.propose(replica, { ...command, nodes });
    if (statuses.some(({ awaitsSnapshot, space }) => awaitsSnapshot === true && space === 'ok'))
      await this.replaceSnapshots(replica);
  }

  /** Nodes without a replica confirm too, because they may have had one. */
  private confirmations(
    { group }: Replica,
    round: ErasureRound,
    statuses: readonly NodeStatus[],
  ): readonly NodeConfirmation[] {
    return expectedMembers(this.options.directory.nodes).map((node) => {
      const status = statuses.find(({ member }) => member === node.member);
      const isClean =
        status?.forgetting === false &&
        status.replicas.every((one) => one.group !== group || (one.erasedTo ?? 0) >= round.index);
      const earlierMs = round.nodes.find(({ member }) => member === node.member)?.erasedMs;
      return isClean ? { ...node, erasedMs: earlierMs ?? this.options.time.nowMs() } : node;
    });
  }

  /** The pause doubles, so that a node that can't take its part doesn't cause one snapshot after another. */
  private async replaceSnapshots(replica: Replica): Promise<void> {
    const { clock, takeSnapshot } = this.options;
    const { count = 0, nextMs = 0 } = this.snapshots.get(replica) ?? {};
    if (clock.monotonicMs() < nextMs || !this.leads(replica)) return;
    try {
      await takeSnapshot();
    } finally {
      this.snapshots.set(replica, {
        count: count + 1,
        nextMs: clock.monotonicMs() + SNAPSHOT_PAUSE_MS * 2 ** count,
      });
    }
  }

  private async propose(replica: Replica, command: Command): Promise<void> {
    const { clock } = this.options;
    if (this.leads(replica))
      await replica.proposals.submit({ command, deadlineMs: clock.monotonicMs() + STEP_TIMEOUT_MS });
  }

  private leads(replica: Replica): boolean {
    return !this.isStopped && this.options.driver.get(replica.group) === replica && replica.isReadyLeader;
  }
}
