import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ReplicaJobs } from '../../group/replica-jobs';
import { pauseAfter } from '../../group/step-pace';
import { FieldIndexing } from './field-indexing';

const STEP_TIMEOUT_MS = 10_000;

/** Builds and removes the field indexes of the groups that this node leads, one step at a time. */
export function indexesPart(context: NodeContext, settings: { readonly indexRowsPerStep: number }): NodePart {
  const { directory, writer, clock } = context;
  const indexing = new FieldIndexing({
    directory,
    rowsPerStep: settings.indexRowsPerStep,
    refreshed: () => writer.refreshed(),
  });
  const jobs: ReplicaJobs = new ReplicaJobs(context, async (replica) => {
    while (jobs.holds(replica)) {
      const command = await indexing.due(replica);
      if (command === undefined) return;
      const [startMs, from] = [clock.monotonicMs(), replica.applied];
      const outcome = await replica.proposals.submit({ command, deadlineMs: startMs + STEP_TIMEOUT_MS });
      // A command that is rejected now may succeed at the next tick.
      if (outcome.kind === 'rejected') return;
      const step = { tookMs: clock.monotonicMs() - startMs, others: replica.applied - from - 1 };
      const pauseMs = command.kind === 'build' ? pauseAfter(step) : 0;
      if (pauseMs > 0) await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    }
  });
  return { tick: () => jobs.tick(), stop: () => jobs.stop() };
}
