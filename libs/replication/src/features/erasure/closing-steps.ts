import { type GivenUp, type GroupId, logIndex } from '#contracts';
import { hasClosingStep, type PendingErasure, readPendingErasure } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { earlierGroups, joinGivenUp } from '../../cluster/earlier-groups';
import type { MetaWriter } from '../../cluster/meta-writer';
import type { Replica } from '../../group/replica';
import type { NodeStatus, RoundLoss } from '../../protocol/node-status';
import { type ErasureSteps, inBatches } from './erasure-steps';

export interface ClosingStepsOptions {
  readonly directory: Directory;
  readonly writer: Pick<MetaWriter, 'refreshed' | 'writeNamespace'>;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  /** Continues a removal that has its receipt. */
  readonly endRemoval: (replica: Replica, ns: string) => Promise<void>;
}

/** Removes the filters and marks of erasures before their round, and turns them into receipts after it. */
export class ClosingSteps {
  constructor(private readonly options: ClosingStepsOptions) {}

  /** Takes the steps of erasures for which `hasClosingStep` holds. */
  async take(steps: ErasureSteps, due: readonly PendingErasure[]): Promise<void> {
    const { pass, replica } = steps;
    const withMarks = due.filter(({ erasure }) => erasure.phase === 'marks');
    await inBatches(withMarks, (pending) => this.removeMarks(steps, pending));
    if (withMarks.length === due.length) return;
    await this.options.writer.refreshed();
    const removed = due.filter(({ erasure }) => erasure.receipt);
    await inBatches(removed, ({ ns }) => this.options.endRemoval(replica, ns).catch(pass.tolerate));
    const cleared: PendingErasure[] = [];
    const uncleared = new Set<string>();
    for (const pending of due) {
      if (pending.erasure.phase !== 'files' || pending.erasure.receipt || uncleared.has(pending.ns)) continue;
      if (await this.clearOtherGroups(replica, pending)) cleared.push(pending);
      else uncleared.add(pending.ns);
    }
    if (cleared.length === 0) return;
    const statuses = await this.options.gather();
    const losses = statuses
      .flatMap(({ rounds }) => rounds ?? [])
      .filter(({ group }) => group === replica.group);
    await inBatches(cleared, (pending) =>
      steps.take(pending.ns, pending.erasure.id, { givenUp: this.lossesOf(pending, losses) }),
    );
  }

  private async removeMarks(
    steps: ErasureSteps,
    { ns, number, erasure: { id } }: PendingErasure,
  ): Promise<void> {
    const { pass, replica } = steps;
    while (!pass.isCancelled) {
      const erasure = readPendingErasure(replica.store, number, id);
      if (erasure?.phase !== 'marks' || !hasClosingStep(replica.store, { ns, number, erasure })) return;
      if (!(await steps.take(ns, id))) return;
    }
  }

  /** Has the earlier groups of a namespace rewrite their files. Returns whether none has bytes of it any more. */
  private async clearOtherGroups(
    { group }: Replica,
    { ns, erasure, isEmpty }: PendingErasure,
  ): Promise<boolean> {
    const { writer, directory } = this.options;
    const document = directory.namespaces.get(ns);
    if (document === undefined) return true;
    if (!isSettled(directory, group, ns)) return false;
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
      purging: earlier.map((one) => ({ group: one, ...scope })),
    });
    return false;
  }

  /** Collects the restore points that an erasure has cost in its own group and in earlier ones, for its receipt. */
  private lossesOf({ ns, erasure }: PendingErasure, ofGroup: readonly RoundLoss[]): readonly GivenUp[] {
    const ofEarlierGroups = this.options.directory.namespaces.get(ns)?.givenUp ?? [];
    return joinGivenUp([
      ...(erasure.givenUp ?? []),
      ...ofEarlierGroups.filter(({ toMs }) => toMs >= erasure.startedMs),
      ...ofGroup.flatMap(({ round, givenUp }) => (round === erasure.round ? givenUp : [])),
    ]);
  }
}

/** Whether a namespace is in this group, and no other group still has to remove it. */
export function isSettled(directory: Directory, group: GroupId, ns: string): boolean {
  const document = directory.namespaces.get(ns);
  if (document === undefined) return true;
  return (
    document.group === group &&
    document.movingTo === undefined &&
    document.erasing.length + document.purging.length === 0
  );
}
