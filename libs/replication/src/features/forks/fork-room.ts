import type { ForkSource } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { isNoRoom } from '../../disk/no-room';
import type { Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { LogCopies } from '../reservations/log-copies';
import { planOf } from '../reservations/log-copy';

/**
 * Reserves the room for a whole fork before its draft begins. The leader of the target does that, because any node,
 * also one of an older release, may send the steps.
 */
export function forkRoomStage(context: NodeContext, copies: LogCopies, replica: Replica): Stage {
  const reserve = async (ns: string, source: ForkSource, isBound: boolean): Promise<void> => {
    const { routing, copySizes, holders } = context;
    const group = routing.groupOf(source.ns);
    const size = await copySizes.of({ group, ns: source.ns, seq: source.seq, isBound }, holders(group));
    await copies.reserve(replica, { ...planOf('fork', ns, size), isUpperBound: isBound });
  };
  /** A client waits for the fork, so all of its data is only read if the upper bound doesn't fit. */
  const reserveWhole = async (ns: string, source: ForkSource): Promise<void> => {
    try {
      await reserve(ns, source, true);
    } catch (error) {
      if (!isNoRoom(error)) throw error;
      await reserve(ns, source, false);
    }
  };
  return {
    admit: (proposal, next) => {
      const { command } = proposal;
      if (command.kind !== 'fork') return undefined;
      const { ns, step } = command;
      if (step.action === 'finish' || step.action === 'discard')
        copies.release(replica, { work: 'fork', ns });
      return step.action === 'begin' ? reserveWhole(ns, step.source).then(() => next(proposal)) : undefined;
    },
  };
}
