// The commands of erasures, in the groups that this node leads.
import type { ErasureReport } from '#contracts';
import type { Directory } from '../../cluster/directory';
import { isMoved, unlessRejected } from '../../errors';
import type { Replica } from '../../group/replica';
import { STEP_PACE } from '../../jobs/pace';
import type { Pass } from '../../jobs/pass';
import { submitStep } from '../../jobs/steps';
import type { Clock } from '../../ports';
import { REWRITING_LEVEL } from '../../protocol/levels';

export interface ErasureStepsOptions {
  readonly directory: Directory;
  readonly clock: Clock;
}

export const STEP = { limit: 256, limitBytes: 1_048_576 } as const;
const STEPS_AT_ONCE = 32;

/** The steps that one pass of a job takes in a group. */
export class ErasureSteps {
  constructor(
    private readonly options: ErasureStepsOptions,
    readonly pass: Pass,
    readonly replica: Replica,
  ) {}

  /** Returns false if the namespace is being moved away. Rejects once the pass is cancelled. */
  async take(ns: string, id: number, report: ErasureReport = { givenUp: [] }): Promise<boolean> {
    const { directory, clock } = this.options;
    const reported = directory.commandLevel >= REWRITING_LEVEL ? { report } : {};
    const startMs = clock.monotonicMs();
    this.pass.throwIfCancelled();
    try {
      const command = { kind: 'erasureStep', ns, id, ...STEP, ...reported } as const;
      unlessRejected(await submitStep(clock, this.replica, { command }));
    } catch (error) {
      if (isMoved(error)) return false;
      throw error;
    }
    // Any client can start an erasure, so it also leaves time for reads and for other groups.
    await this.pass.rest(startMs, STEP_PACE);
    return true;
  }
}

/** Takes the small steps of several erasures at once, so that thousands don't each wait for a commit. */
export async function inBatches<Item>(
  items: readonly Item[],
  step: (item: Item) => Promise<unknown>,
): Promise<void> {
  for (let at = 0; at < items.length; at += STEPS_AT_ONCE)
    await Promise.all(items.slice(at, at + STEPS_AT_ONCE).map(step));
}
