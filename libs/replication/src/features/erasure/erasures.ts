import type { ErasureReport, GroupId, NodeConfirmation } from '#contracts';
import {
  awaitsSnapshots,
  type ErasureRound,
  hasClosingStep,
  isRemoving,
  isRoundOpen,
  nextRoundMs,
  type PendingErasure,
  readErasureRound,
  readPendingErasure,
  readRules,
  roundCostMs,
  Rules,
} from '#state-machine';
import { joinGivenUp } from '../../cluster/earlier-groups';
import { expectedMembers } from '../../cluster/expected-members';
import { unlessRejected } from '../../errors';
import type { NodeTime } from '../../group/log-time';
import type { Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { submitStep } from '../../jobs/steps';
import { ledReplicas } from '../../jobs/subjects';
import { REWRITING_LEVEL } from '../../protocol/levels';
import type { NodeStatus } from '../../protocol/node-status';
import { ClosingSteps, type ClosingStepsOptions, isSettled } from './closing-steps';
import type { RewriteRequest, RewriteResponse } from './erasure-messages';
import { type ChosenErasure, queuePages, RoundChoice } from './erasure-queue';
import { ErasureSteps, inBatches } from './erasure-steps';
import { FormerHomes, type FormerHomesOptions } from './former-homes';
import { RowErasures, type RowErasuresOptions } from './row-erasures';
import type { SnapshotErasures } from './snapshot-erasures';

export interface ErasuresOptions extends RowErasuresOptions, ClosingStepsOptions {
  readonly writer: ClosingStepsOptions['writer'] & FormerHomesOptions['writer'];
  readonly time: NodeTime;
  /** Rounds that a group may use at once. */
  readonly roundsPerDay: number;
  readonly snapshots: Pick<SnapshotErasures, 'request'>;
  /** Returns the number of this node's snapshots that contain a group. */
  readonly countSnapshots: (group: GroupId) => number;
  readonly takeSnapshot: () => Promise<unknown>;
}

/** The erasures of a group that have removed their rows, and whether the nodes have begun with any of them. */
interface Waiting {
  readonly count: number;
  readonly hasBegun: boolean;
}

const SNAPSHOT_PAUSE_MS = 3_000;
/** A long queue is read less often, so that waiting erasures take about a hundredth of the leader's time. */
const PAUSE_PER_ERASURE_MS = 2;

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
  private readonly rows: RowErasures;
  private readonly closing: ClosingSteps;
  private readonly formerHomes: FormerHomes;
  /** The queue is not read before this time, unless the situation of its rounds changes. */
  private readonly pauses = new WeakMap<Replica, { readonly situation: string; readonly untilMs: number }>();
  /** The situation in which this node has chosen the erasures of the next round. */
  private readonly chosenIn = new WeakMap<Replica, string>();
  private readonly snapshots = new WeakMap<Replica, { readonly count: number; readonly nextMs: number }>();

  constructor(private readonly options: ErasuresOptions) {
    this.rows = new RowErasures(options);
    this.closing = new ClosingSteps(options);
    this.formerHomes = new FormerHomes(options);
    options.jobs.add({
      name: 'erasure_rounds',
      ...ledReplicas(options.driver),
      work: (pass, replica) => this.advance(new ErasureSteps(options, pass, replica)),
    });
  }

  stage(replica: Replica): Stage {
    return this.rows.stage(replica);
  }

  private async advance(steps: ErasureSteps): Promise<void> {
    const { pass, replica } = steps;
    const round = readErasureRound(replica.store);
    const isDue = nextRoundMs(round, this.options.roundsPerDay) <= replica.time.nowMs();
    const situation = [replica.term, round.confirmed.number, round.requestedMs, isDue].join();
    const waiting = await this.advanceQueue(steps, situation);
    if (isRoundOpen(round)) return this.confirmRound(steps, round);
    this.snapshots.delete(replica);
    if (waiting === undefined) return;
    const needsSnapshots = waiting.hasBegun || (isDue && waiting.count > 0);
    if (needsSnapshots && (await this.advanceSnapshots(steps, { isDue, situation }))) return;
    if (isDue && !pass.isCancelled && readErasureRound(replica.store).nextSince !== undefined)
      await this.proposeRound(steps, round, expectedMembers(this.options.directory.nodes));
  }

  /** Takes the closing steps. Returns `undefined` during a pause. */
  private async advanceQueue(steps: ErasureSteps, situation: string): Promise<Waiting | undefined> {
    const { replica } = steps;
    const { clock } = this.options;
    const pause = this.pauses.get(replica);
    if (pause?.situation === situation && clock.monotonicMs() < pause.untilMs) return undefined;
    const startMs = clock.monotonicMs();
    const waiting = { count: 0, hasBegun: false };
    for await (const page of this.waitingPages(steps)) {
      const closing = page.filter((pending) => hasClosingStep(replica.store, pending));
      waiting.count += page.length;
      waiting.hasBegun ||= page.some(({ erasure }) => erasure.snapshots !== undefined);
      await this.closing.take(steps, closing);
    }
    if (waiting.count === 0) this.formerHomes.clear(replica);
    this.pauses.set(replica, { situation, untilMs: startMs + waiting.count * PAUSE_PER_ERASURE_MS });
    return waiting;
  }

  /** Yields the erasures that have removed their rows. Starts the others, which another leader or group may have begun. */
  private async *waitingPages({ pass, replica }: ErasureSteps): AsyncGenerator<readonly PendingErasure[]> {
    let removingIn: string | undefined;
    for await (const page of queuePages(replica, this.options.clock, () => !pass.isCancelled)) {
      const waiting: PendingErasure[] = [];
      for (const pending of page) {
        if (isRemoving(pending.erasure)) {
          removingIn = pending.ns;
          this.rows.add(replica, pending.ns);
        }
        // It must not complete while an earlier erasure still removes the same data.
        if (pending.ns !== removingIn && (await this.formerHomes.include(replica, pending)))
          waiting.push(pending);
      }
      yield waiting;
    }
  }

  /**
   * Has all nodes rewrite their snapshots for the erasures of the next round. Once that is due, all that wait for it
   * begin together. Returns whether the round must wait for them.
   */
  private async advanceSnapshots(
    steps: ErasureSteps,
    { isDue, situation }: { readonly isDue: boolean; readonly situation: string },
  ): Promise<boolean> {
    const { directory, writer } = this.options;
    const { replica } = steps;
    if (directory.commandLevel < REWRITING_LEVEL) return false;
    await writer.refreshed();
    const choice = new RoundChoice();
    let hasBegun = false;
    let newestRound = 0;
    for await (const page of this.waitingPages(steps)) {
      for (const pending of page) {
        const { ns, erasure, isBlocked } = pending;
        if (erasure.receipt || !isSettled(directory, replica.group, ns) || !replica.proposals.accepts(ns))
          continue;
        newestRound = Math.max(newestRound, erasure.round);
        if (isBlocked) continue;
        hasBegun ||= erasure.phase === 'marks' && erasure.snapshots !== undefined;
        if (awaitsSnapshots(erasure)) choice.offer(pending);
      }
    }
    const hasErasures = hasBegun || newestRound > readErasureRound(replica.store).number;
    // A steady flow of new erasures must not delay the round indefinitely.
    const admitsMore = isDue && !(hasErasures && this.chosenIn.get(replica) === situation);
    const due = choice.result().filter((chosen) => admitsMore || chosen.hasBegun);
    if (due.length > 0) await this.rewriteSnapshots(steps, due);
    this.chosenIn.set(replica, situation);
    return hasBegun || due.length > 0;
  }

  private async rewriteSnapshots(steps: ErasureSteps, due: readonly ChosenErasure[]): Promise<void> {
    const { directory, snapshots } = this.options;
    const { pass, replica } = steps;
    const request = this.rewriteRequest(replica, due);
    const nodes = expectedMembers(directory.nodes);
    const results = await Promise.all(nodes.map(({ member }) => snapshots.request(member, request)));
    const late = nodes.filter((_, at) => results[at] === undefined);
    if (late.length > 0) pass.waitFor(`the snapshots of ${namesOf(late)} are not rewritten yet`);
    await inBatches(due, async ({ ns, number, id, isEmpty }) => {
      const erasure = !pass.isCancelled && readPendingErasure(replica.store, number, id);
      const report = erasure && this.reportOf({ ns, erasure, isEmpty }, nodes, results);
      if (report) await steps.take(ns, id, report);
    });
  }

  private rewriteRequest({ group, applied }: Replica, due: readonly ChosenErasure[]): RewriteRequest {
    const idsOf = new Map(due.map(({ ns }): [string, number[]] => [ns, []]));
    for (const { ns, id } of due) idsOf.get(ns)?.push(id);
    const removed = new Set(due.filter(({ isRemoval }) => isRemoval).map(({ ns }) => ns));
    const withMatches = new Set(due.filter(({ isEmpty }) => !isEmpty).map(({ ns }) => ns));
    const namespaces = Array.from(idsOf, ([ns, ids]) => {
      const groups = [group, ...(this.options.directory.namespaces.get(ns)?.visited ?? [])];
      if (removed.has(ns)) return { ns, ids, groups, isRemoval: true };
      return withMatches.has(ns) ? { ns, ids, groups } : { ns, ids, groups: [], logs: groups };
    });
    return { group, index: applied, namespaces };
  }

  /** Returns `undefined` if the erasure has recorded these results. */
  private reportOf(
    { ns, erasure, isEmpty }: Pick<PendingErasure, 'ns' | 'erasure' | 'isEmpty'>,
    nodes: readonly NodeConfirmation[],
    results: readonly (RewriteResponse | undefined)[],
  ): ErasureReport | undefined {
    // The nodes begin again, and then also rewrite their snapshots. Older releases can't apply this report.
    if (isEmpty && erasure.streams !== undefined && results.some((result) => result?.inLog?.includes(ns)))
      return { snapshots: nodes, givenUp: [], isInLog: true };
    const snapshots = nodes.map((node, at) => {
      const earlierMs = erasure.snapshots?.find(({ member }) => member === node.member)?.erasedMs;
      return results[at] === undefined ? node : { ...node, erasedMs: earlierMs ?? this.options.time.nowMs() };
    });
    // A new cluster has no documents of its nodes yet.
    if (nodes.length === 0 || JSON.stringify(snapshots) === JSON.stringify(erasure.snapshots))
      return undefined;
    const givenUp = [...(erasure.givenUp ?? []), ...results.flatMap((result) => result?.givenUp ?? [])];
    return { snapshots, givenUp: joinGivenUp(givenUp) };
  }

  private async proposeRound(
    { pass, replica }: ErasureSteps,
    round: ErasureRound,
    nodes: readonly NodeConfirmation[],
  ): Promise<void> {
    const { clock, roundsPerDay } = this.options;
    pass.throwIfCancelled();
    const costMs = roundCostMs(this.rewrittenBytes(replica), roundsPerDay);
    const command = { kind: 'erasureRound', round: round.confirmed.number + 1, costMs, nodes } as const;
    unlessRejected(await submitStep(clock, replica, { command }));
  }

  /** A round copies the tables of the state and of each snapshot. Under earlier rules, all rounds must cost the same. */
  private rewrittenBytes({ store, group }: Replica): number {
    if (readRules(store) < Rules.budget) return 0;
    return (store.bytes() - (store.sharedBytes?.() ?? 0)) * (1 + this.options.countSnapshots(group));
  }

  private async confirmRound(steps: ErasureSteps, round: ErasureRound): Promise<void> {
    const { writer, gather } = this.options;
    await writer.refreshed();
    const statuses = await gather();
    const nodes = this.confirmations(steps.replica, round, statuses);
    // A new cluster has no documents of its nodes yet.
    if (nodes.length === 0) return;
    const late = nodes.filter(({ erasedMs }) => erasedMs === undefined);
    if (late.length > 0) steps.pass.waitFor(`the files of ${namesOf(late)} are not rewritten yet`);
    if (JSON.stringify(nodes) !== JSON.stringify(round.nodes)) await this.proposeRound(steps, round, nodes);
    if (statuses.some(({ awaitsSnapshot, space }) => awaitsSnapshot === true && space === 'ok'))
      await this.replaceSnapshots(steps);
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
  private async replaceSnapshots({ pass, replica }: ErasureSteps): Promise<void> {
    const { clock, takeSnapshot } = this.options;
    const { count = 0, nextMs = 0 } = this.snapshots.get(replica) ?? {};
    if (clock.monotonicMs() < nextMs || pass.isCancelled) return;
    try {
      await takeSnapshot();
    } finally {
      this.snapshots.set(replica, {
        count: count + 1,
        nextMs: clock.monotonicMs() + SNAPSHOT_PAUSE_MS * 2 ** count,
      });
    }
  }
}

function namesOf(nodes: readonly NodeConfirmation[]): string {
  return nodes.map(({ name }) => name).join(', ');
}
