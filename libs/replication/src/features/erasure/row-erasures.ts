import { nextRowErasure, readNamespace } from '#state-machine';
import type { Driver } from '../../group/driver';
import type { Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { Jobs } from '../../jobs/jobs';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import { ledReplicas } from '../../jobs/subjects';
import { ErasureSteps, type ErasureStepsOptions } from './erasure-steps';

export interface RowErasuresOptions extends ErasureStepsOptions {
  readonly driver: Driver;
  readonly jobs: Jobs;
}

/** Further namespaces wait in the state, until the leader reads the queue again. */
const NAMESPACES_AT_ONCE = 4_096;

/** Removes the rows of new erasures, with namespaces taking turns. It never reads or waits for the queued erasures. */
export class RowErasures {
  private readonly namespaces = new WeakMap<Replica, Set<string>>();
  private readonly job: ScheduledJob<Replica>;

  constructor(options: RowErasuresOptions) {
    this.job = options.jobs.add({
      name: 'erasure_rows',
      ...ledReplicas(options.driver),
      isDue: (replica) => Boolean(this.namespaces.get(replica)?.size),
      work: (pass, replica) => this.takeTurns(new ErasureSteps(options, pass, replica)),
    });
  }

  /** Starts each erasure as soon as it is committed. */
  stage(replica: Replica): Stage {
    return {
      admit: (proposal, next) => {
        const { command } = proposal;
        if (command.kind !== 'erasure') return undefined;
        return next(proposal).finally(() => this.add(replica, command.ns));
      },
    };
  }

  /** Starts on a namespace that may have rows to remove. */
  add(replica: Replica, ns: string): void {
    const namespaces = this.namespaces.get(replica) ?? new Set<string>();
    if (namespaces.size < NAMESPACES_AT_ONCE) this.namespaces.set(replica, namespaces.add(ns));
    this.job.wake(replica);
  }

  private async takeTurns(steps: ErasureSteps): Promise<void> {
    const { pass, replica } = steps;
    const namespaces = this.namespaces.get(replica) ?? new Set();
    for (let hasWork = true; hasWork;) {
      hasWork = false;
      pass.progress = `namespaces left: ${namespaces.size}`;
      for (const ns of [...namespaces]) {
        pass.throwIfCancelled();
        const namespace = readNamespace(replica.store, ns);
        const next = namespace && nextRowErasure(replica.store, namespace.number);
        if (next === undefined) namespaces.delete(ns);
        if (next === undefined || next.dueMs > replica.time.nowMs()) continue;
        if (await steps.take(ns, next.erasure.id)) hasWork = true;
      }
    }
  }
}
