import { type Command, type ErasureReport, StateError } from '#contracts';
import type { Directory } from '../../cluster/directory';
import { isMoved } from '../../errors';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { pauseAfter } from '../../group/step-pace';
import { submitStep } from '../../jobs/steps';
import type { Clock } from '../../ports';
import { REWRITING_LEVEL } from '../../protocol/levels';

export interface ErasureStepsOptions {
  readonly driver: Driver;
  readonly directory: Directory;
  readonly clock: Clock;
  readonly onWarning: (what: string, error: Error) => void;
}

export const STEP = { limit: 256, limitBytes: 1_048_576 } as const;
const STEPS_AT_ONCE = 32;

/** Proposes the commands of erasures in the groups that this node leads. */
export class ErasureSteps {
  private isStopped = false;

  constructor(private readonly options: ErasureStepsOptions) {}

  stop(): void {
    this.isStopped = true;
  }

  leads(replica: Replica): boolean {
    return !this.isStopped && this.options.driver.get(replica.group) === replica && replica.isReadyLeader;
  }

  /** Starts work for a replica that leads its group and is not in `busy`. */
  start(busy: Set<Replica>, replica: Replica, work: () => Promise<void>): void {
    if (busy.has(replica) || !this.leads(replica)) return;
    busy.add(replica);
    void work()
      .catch((error: unknown) => {
        if (!(error instanceof StateError) && this.leads(replica))
          this.options.onWarning('an erasure failed; retrying', error as Error);
      })
      .finally(() => busy.delete(replica));
  }

  /** Takes one step of an erasure. Returns false if the namespace is being moved away, or another node leads. */
  async take(replica: Replica, ns: string, id: number, report: ErasureReport): Promise<boolean> {
    const { directory, clock } = this.options;
    const reported = directory.commandLevel >= REWRITING_LEVEL ? { report } : {};
    const startMs = clock.monotonicMs();
    try {
      await this.propose(replica, { kind: 'erasureStep', ns, id, ...STEP, ...reported });
    } catch (error) {
      if (isMoved(error)) return false;
      throw error;
    }
    // Any client can start an erasure, so it also leaves time for reads and for other groups.
    const pauseMs = pauseAfter({ tookMs: clock.monotonicMs() - startMs, others: 1 });
    await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    return this.leads(replica);
  }

  async propose(replica: Replica, command: Command): Promise<void> {
    if (this.leads(replica)) await submitStep(this.options.clock, replica, { command });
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
