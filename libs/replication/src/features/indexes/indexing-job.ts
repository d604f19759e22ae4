import type { NodeContext } from '../../cluster/node-context';
import { isNoRoom } from '../../disk/no-room';
import { errorOf } from '../../errors';
import type { Replica } from '../../group/replica';
import { STEP_PACE } from '../../jobs/pace';
import type { Pass } from '../../jobs/pass';
import { submitStep } from '../../jobs/steps';
import { ledReplicas } from '../../jobs/subjects';
import type { LogCopies } from '../reservations/log-copies';
import type { Reviews } from '../reviews/reviews';
import { FieldIndexing, type IndexStep, ROUND_NAMESPACES } from './field-indexing';
import { IndexRoom } from './index-room';

/** Builds and removes the field indexes of the groups that this node leads, in rounds of bounded work. */
export function addIndexing(
  context: NodeContext,
  settings: { readonly indexRowsPerStep: number },
  copies: LogCopies,
  reviews: Reviews,
): void {
  const { directory, driver, jobs, writer } = context;
  const options = { directory, rowsPerStep: settings.indexRowsPerStep, refreshed: () => writer.refreshed() };
  const indexingOf = reviews.register((replica) => new FieldIndexing(replica, options));
  const work = async (pass: Pass, replica: Replica): Promise<void> => {
    const run = { pass, replica, room: new IndexRoom(replica, copies, context), waiting: new Set<string>() };
    try {
      // On a full disk, one tick must not request room for all namespaces.
      while (!pass.isCancelled && run.waiting.size < ROUND_NAMESPACES) {
        const round = (await indexingOf(replica)?.due(run.waiting)) ?? [];
        if (round.length === 0) return;
        await takeRound(context, run, round);
      }
    } finally {
      run.room.releaseAll();
    }
  };
  jobs.add({ name: 'field_indexes', ...ledReplicas(driver), work });
}

/** The steps of one replica that follow a tick. */
interface IndexRun {
  readonly pass: Pass;
  readonly replica: Replica;
  readonly room: IndexRoom;
  /** Namespaces without room, or with a rejected command. Others continue, and these try again in the next run. */
  readonly waiting: Set<string>;
}

async function takeRound(
  { clock }: NodeContext,
  { pass, replica, room, waiting }: IndexRun,
  round: readonly IndexStep[],
): Promise<void> {
  const takeStep = async (command: IndexStep): Promise<void> => {
    const copiedBytes = command.kind === 'build' ? await room.reserveFor(command) : undefined;
    const startMs = clock.monotonicMs();
    const from = replica.applied;
    const outcome = await submitStep(clock, replica, { command, copiedBytes });
    if (outcome.kind === 'rejected') {
      pass.tolerate(errorOf(outcome));
      waiting.add(command.ns);
    }
    room.releaseIfBuilt(command.ns);
    // A build on an idle group runs without pauses.
    const hasOtherWrites = replica.applied > from + round.length;
    if (command.kind === 'build' && hasOtherWrites) await pass.rest(startMs, STEP_PACE);
  };
  // All steps must end before the run releases their room.
  const results = await Promise.allSettled(round.map(takeStep));
  for (const [at, result] of results.entries()) {
    if (result.status === 'fulfilled') continue;
    if (!isNoRoom(result.reason)) throw result.reason;
    pass.tolerate(result.reason);
    waiting.add(round[at]!.ns);
  }
}
