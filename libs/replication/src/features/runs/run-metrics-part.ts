import { RUN_IDS, type RunTiming, UNFINISHED_STATUSES } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import type { Reviews } from '../reviews/reviews';
import { RunCensus } from './run-census';
import type { RunBacklog } from './unfinished-runs';

export interface RunsReport extends RunBacklog {
  /** The runs that have finished while this node led their group, since its start. */
  readonly outcomes: Readonly<Record<'done' | 'stopped' | 'failed', number>>;
}

export interface RunMetrics {
  report(): Promise<RunsReport>;
  /** Sets the function that is called for each start of an attempt and each end of a run. */
  onTiming(listener: (timing: RunTiming) => void): void;
}

export interface RunMetricsPart extends NodePart {
  readonly operations: RunMetrics;
}

/** Reports the runs of the groups that this node leads, so that the sum of all nodes has each run once. */
export function runMetricsPart(context: NodeContext, reviews: Reviews): RunMetricsPart {
  const census = new RunCensus(context, reviews);
  const outcomes = { done: 0, stopped: 0, failed: 0 };
  // A new or restarted leader first applies entries of earlier terms, which may have been counted. It proposes only afterwards.
  const proposingTerms = new WeakMap<Replica, number>();
  let onTiming: ((timing: RunTiming) => void) | undefined;
  return {
    operations: {
      report: async () => ({ ...(await census.report()), outcomes }),
      onTiming: (listener) => void (onTiming = listener),
    },
    stage: (replica) => ({
      admit: () => {
        if (replica.isReadyLeader) proposingTerms.set(replica, replica.term);
        return undefined;
      },
    }),
    applied(replica, changes) {
      if (proposingTerms.get(replica) !== replica.term) return;
      for (const { runTimings = [] } of changes) for (const timing of runTimings) onTiming?.(timing);
      for (const { events } of changes)
        for (const event of events) {
          if (!event.id.startsWith(RUN_IDS.run)) continue;
          const [before, status] = [event.replaced?.tags['status'], event.tags['status']];
          const isFinal = status === 'done' || status === 'stopped' || status === 'failed';
          if (isFinal && UNFINISHED_STATUSES.some((one) => one === before)) outcomes[status] += 1;
        }
    },
  };
}
