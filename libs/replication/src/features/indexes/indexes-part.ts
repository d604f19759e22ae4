import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { isNoRoom } from '../../disk/no-room';
import type { Replica } from '../../group/replica';
import { ReplicaJobs } from '../../group/replica-jobs';
import { pauseAfter } from '../../group/step-pace';
import { submitStep } from '../../jobs/steps';
import type { LogCopies } from '../reservations/log-copies';
import type { Reviews } from '../reviews/reviews';
import { FieldIndexing, type IndexStep, ROUND_NAMESPACES } from './field-indexing';
import { IndexRoom } from './index-room';

/** Builds and removes the field indexes of the groups that this node leads, in rounds of bounded work. */
export function indexesPart(
  context: NodeContext,
  settings: { readonly indexRowsPerStep: number },
  copies: LogCopies,
  reviews: Reviews,
): NodePart {
  const { directory, writer } = context;
  const options = { directory, rowsPerStep: settings.indexRowsPerStep, refreshed: () => writer.refreshed() };
  const indexingOf = reviews.register((replica) => new FieldIndexing(replica, options));
  const jobs: ReplicaJobs = new ReplicaJobs(context, async (replica) => {
    const run = { replica, room: new IndexRoom(replica, copies, context), waiting: new Set<string>() };
    try {
      // On a full disk, one tick must not request room for all namespaces.
      while (jobs.holds(replica) && run.waiting.size < ROUND_NAMESPACES) {
        const round = (await indexingOf(replica)?.due(run.waiting)) ?? [];
        if (round.length === 0) return;
        await takeRound(context, run, round);
      }
    } finally {
      run.room.releaseAll();
    }
  });
  return { tick: () => jobs.tick(), stop: () => jobs.stop() };
}

/** The steps of one replica that follow a tick. */
interface IndexRun {
  readonly replica: Replica;
  readonly room: IndexRoom;
  /** Namespaces without room, or with a rejected command. Others continue, and these try again in the next run. */
  readonly waiting: Set<string>;
}

async function takeRound(
  { clock }: NodeContext,
  { replica, room, waiting }: IndexRun,
  round: readonly IndexStep[],
): Promise<void> {
  const takeStep = async (command: IndexStep): Promise<void> => {
    const copiedBytes = command.kind === 'build' ? await room.reserveFor(command) : undefined;
    const startMs = clock.monotonicMs();
    const from = replica.applied;
    const outcome = await submitStep(clock, replica, { command, copiedBytes });
    if (outcome.kind === 'rejected') waiting.add(command.ns);
    room.releaseIfBuilt(command.ns);
    const step = { tookMs: clock.monotonicMs() - startMs, others: replica.applied - from - round.length };
    const pauseMs = command.kind === 'build' ? pauseAfter(step) : 0;
    if (pauseMs > 0) await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
  };
  // All steps must end before the run releases their room.
  const results = await Promise.allSettled(round.map(takeStep));
  for (const [at, result] of results.entries()) {
    if (result.status === 'fulfilled') continue;
    if (!isNoRoom(result.reason)) throw result.reason;
    waiting.add(round[at]!.ns);
  }
}
