import { META_GROUP, THROTTLE_REASONS, type ThrottleReason } from '#contracts';
import { countThrottled } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { ledReplicas } from '../../jobs/subjects';
import { TriggerDesk } from './trigger-desk';

export interface TriggerOperations {
  /**
   * Fires the triggers that are due in the groups that this node leads. Resolves with the next time at which one is, if there
   * is any. Only a test clock needs to wait for that.
   */
  settle(): Promise<number | undefined>;
  /** Counts the throttled triggers of those groups. */
  throttled(): ReadonlyMap<ThrottleReason, number>;
}

export interface TriggersPart extends NodePart {
  readonly operations: TriggerOperations;
}

export function triggersPart({ clock, driver, jobs }: NodeContext): TriggersPart {
  const desks = new Map<Replica, TriggerDesk>();
  const led = (): readonly Replica[] =>
    [...driver.all()].filter(({ group, isReadyLeader }) => isReadyLeader && group !== META_GROUP);
  const deskOf = (replica: Replica): TriggerDesk => {
    const known = desks.get(replica);
    if (known?.isCurrent) return known;
    known?.close();
    const desk = new TriggerDesk(replica, clock, () => job.wake(replica));
    desks.set(replica, desk);
    return desk;
  };
  const job = jobs.add<Replica>({
    name: 'triggers',
    ...ledReplicas(driver),
    subjects: led,
    isDue: (replica) => deskOf(replica).isDue,
    work: async (pass, replica) => {
      do {
        // A write starts the pass while its entries are being applied.
        await pass.nextTurn();
        await deskOf(replica).step(pass);
      } while (!pass.isCancelled && deskOf(replica).isDue);
    },
  });
  // The last export of metrics comes after the node has closed its stores.
  let isStopped = false;
  return {
    stop(): void {
      isStopped = true;
    },
    tick(): void {
      for (const [replica, desk] of desks) {
        if (desk.isCurrent && job.holds(replica)) continue;
        desk.close();
        desks.delete(replica);
      }
    },
    operations: {
      async settle(): Promise<number | undefined> {
        for (const replica of led()) {
          deskOf(replica).resume();
          job.wake(replica);
          while (job.isRunning(replica)) await job.settled();
        }
        const nextMs = Math.min(...led().map((replica) => deskOf(replica).nextFiringMs));
        return nextMs === Infinity ? undefined : nextMs;
      },
      throttled: () =>
        new Map(
          THROTTLE_REASONS.map((reason) => [
            reason,
            isStopped ? 0 : led().reduce((sum, { reader }) => sum + countThrottled(reader, reason), 0),
          ]),
        ),
    },
  };
}
