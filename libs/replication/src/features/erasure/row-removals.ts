import { nextRemoval, readNamespace } from '#state-machine';
import type { Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { ErasureSteps } from './erasure-steps';

/** Further namespaces wait in the state, until the leader reads the queue again. */
const NAMESPACES_AT_ONCE = 4_096;

/** Removes the rows of new erasures, with namespaces taking turns. It never reads or waits for the queued erasures. */
export class RowRemovals {
  private readonly namespaces = new WeakMap<Replica, Set<string>>();
  private readonly busy = new Set<Replica>();

  constructor(private readonly steps: ErasureSteps) {}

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
    this.resume(replica);
  }

  resume(replica: Replica): void {
    const namespaces = this.namespaces.get(replica);
    if (namespaces?.size) this.steps.start(this.busy, replica, () => this.takeTurns(replica, namespaces));
  }

  private async takeTurns(replica: Replica, namespaces: Set<string>): Promise<void> {
    for (let hasWork = true; hasWork;) {
      hasWork = false;
      for (const ns of [...namespaces]) {
        if (!this.steps.leads(replica)) return;
        const namespace = readNamespace(replica.store, ns);
        const next = namespace && nextRemoval(replica.store, namespace.number);
        if (next === undefined) namespaces.delete(ns);
        if (next === undefined || next.dueMs > replica.time.nowMs()) continue;
        if (await this.steps.take(replica, ns, next.erasure.id, { givenUp: [] })) hasWork = true;
      }
    }
  }
}
