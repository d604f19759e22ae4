import type { Command } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { isNoRoom } from '../../disk/no-room';
import type { Replica } from '../../group/replica';
import { ReplicaJobs } from '../../group/replica-jobs';
import { pauseAfter } from '../../group/step-pace';
import type { LogCopies } from '../reservations/log-copies';
import { FieldIndexing } from './field-indexing';
import { IndexRoom } from './index-room';

const STEP_TIMEOUT_MS = 10_000;

/** Builds and removes the field indexes of the groups that this node leads, one step at a time. */
export function indexesPart(
  context: NodeContext,
  settings: { readonly indexRowsPerStep: number },
  copies: LogCopies,
): NodePart {
  const { directory, writer, clock } = context;
  const indexing = new FieldIndexing({
    directory,
    rowsPerStep: settings.indexRowsPerStep,
    refreshed: () => writer.refreshed(),
  });
  /** Returns whether the run continues. */
  const takeStep = async (replica: Replica, room: IndexRoom, command: Command): Promise<boolean> => {
    const copiedBytes = command.kind === 'build' ? await room.reserveFor(command) : undefined;
    const startMs = clock.monotonicMs();
    const from = replica.applied;
    const outcome = await replica.proposals.submit({
      command,
      copiedBytes,
      deadlineMs: startMs + STEP_TIMEOUT_MS,
    });
    // A command that is rejected now may succeed at the next tick.
    if (outcome.kind === 'rejected') return false;
    const step = { tookMs: clock.monotonicMs() - startMs, others: replica.applied - from - 1 };
    const pauseMs = command.kind === 'build' ? pauseAfter(step) : 0;
    if (pauseMs > 0) await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    return true;
  };
  const jobs: ReplicaJobs = new ReplicaJobs(context, async (replica) => {
    const room = new IndexRoom(replica, copies, context.copySizes);
    const waiting = new Set<string>();
    try {
      while (jobs.holds(replica)) {
        const command = await indexing.due(replica, waiting);
        if (command === undefined) return;
        const continues = await takeStep(replica, room, command).catch((error: unknown) => {
          if (!isNoRoom(error)) throw error;
          // Other namespaces continue, and this one asks again at the next tick.
          waiting.add(command.ns);
          return true;
        });
        if (!continues) return;
      }
    } finally {
      room.release();
    }
  });
  return { tick: () => jobs.tick(), stop: () => jobs.stop() };
}
