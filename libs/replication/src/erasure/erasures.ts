import { encodeCommand } from '#codec';
import { type Command, logIndex, type NodeConfirmation, StateError } from '#contracts';
import {
  dueErasure,
  type ErasureRound,
  isRoundOpen,
  nextErasingNamespace,
  readErasureRound,
} from '#state-machine';
import type { Directory } from '../cluster/directory';
import { pauseAfter } from '../namespaces/indexes/build-pace';
import type { NodeStatus } from '../node/node-status';
import type { Clock } from '../ports';
import type { Driver } from '../replica/driver';
import type { Replica } from '../replica/replica';
import type { MetaWriter } from '../cluster/meta-writer';

export interface ErasuresOptions {
  readonly driver: Driver;
  readonly directory: Directory;
  readonly clock: Clock;
  /** Rounds that a group may use at once. It regains this many in a day. */
  readonly roundsPerDay: number;
  readonly writer: Pick<MetaWriter, 'refreshed' | 'writeNamespace'>;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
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
 * 2. a round opens, and the `DataEraser` of each node rewrites its files of the group;
 * 3. the confirmations of all nodes end the round;
 * 4. a last step turns each erasure of the round into its receipt.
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
  step(): void {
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
    const due = dueErasure(replica.store, { ns, number }, clock.wallMs());
    if (!due || (due.phase === 'files' && !(await this.clearOtherGroups(replica, ns)))) return false;
    // No step may follow the freeze of a namespace in the log.
    if (!replica.mayWrite(ns)) return false;
    await this.propose(replica, { kind: 'erasureStep', ns, id: due.id, ...STEP });
    // Any client can start an erasure, so it also leaves time for reads and for other groups.
    const pauseMs = pauseAfter({ tookMs: clock.monotonicMs() - startMs, others: 1 });
    await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    return true;
  }

  /** Has the earlier groups of a namespace rewrite their files. Returns whether none has bytes of it any more. */
  private async clearOtherGroups({ group }: Replica, ns: string): Promise<boolean> {
    await this.options.writer.refreshed();
    const document = this.options.directory.namespaces.get(ns);
    if (document === undefined) return true;
    const { movingTo, erasing, scrubbing, visited, cleared, generation } = document;
    if (document.group !== group || movingTo !== undefined || erasing.length + scrubbing.length > 0)
      return false;
    if (visited.length === 0 || cleared === generation) return true;
    await this.options.writer.writeNamespace({
      ...document,
      cleared: generation,
      scrubbing: visited.map((one) => ({ group: one, index: logIndex(0), keepsBackups: true })),
    });
    return false;
  }

  private async advanceRound(replica: Replica): Promise<void> {
    const { clock, roundsPerDay, writer, gather } = this.options;
    const round = readErasureRound(replica.store);
    // Erasures that were accepted before an operator disabled them still complete.
    const costMs = Math.floor(DAY_MS / Math.max(1, roundsPerDay));
    const command = { kind: 'erasureRound', round: round.confirmed.number + 1, costMs } as const;
    if (!isRoundOpen(round)) {
      this.snapshots.delete(replica);
      const isAllowed = round.spentUntilMs + costMs <= clock.wallMs() + DAY_MS;
      if (round.nextSince !== undefined && isAllowed)
        await this.propose(replica, { ...command, nodes: this.nodes() });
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

  private nodes(): readonly NodeConfirmation[] {
    return [...this.options.directory.nodes.values()]
      .filter(({ state }) => state !== 'removed')
      .map(({ member, name, region }) => ({ member, name, region }));
  }

  /** Nodes without a replica confirm too, because they may have had one. */
  private confirmations(
    { group }: Replica,
    round: ErasureRound,
    statuses: readonly NodeStatus[],
  ): readonly NodeConfirmation[] {
    return this.nodes().map((node) => {
      const status = statuses.find(({ member }) => member === node.member);
      const isClean =
        status?.forgetting === false &&
        status.replicas.every((one) => one.group !== group || (one.erasedTo ?? 0) >= round.index);
      const earlierMs = round.nodes.find(({ member }) => member === node.member)?.erasedMs;
      return isClean ? { ...node, erasedMs: earlierMs ?? this.options.clock.wallMs() } : node;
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
      await replica.propose(encodeCommand(command, clock.wallMs()), clock.monotonicMs() + STEP_TIMEOUT_MS);
  }

  private leads(replica: Replica): boolean {
    return !this.isStopped && this.options.driver.get(replica.group) === replica && replica.isReadyLeader;
  }
}
