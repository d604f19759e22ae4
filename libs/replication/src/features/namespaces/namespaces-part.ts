import { META_GROUP } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { ReplicaJobs } from '../../group/replica-jobs';
import type { MovesPart } from '../moves/moves-part';
import { HomeChanges } from './home-changes';
import { NamespaceAdmin } from './namespace-admin';
import { PatternReconciler } from './pattern-reconciler';
import { PrefixScrubbings } from './prefix-scrubbings';

export interface NamespacesPart extends NodePart {
  readonly operations: NamespaceAdmin;
}

/** Serves operators' requests about the settings and placements of namespaces, and applies those of patterns. */
export function namespacesPart(context: NodeContext, { cancelMove }: MovesPart): NamespacesPart {
  const { directory } = context;
  const operations = new NamespaceAdmin({ ...context, cancelMove });
  const reconciler = new PatternReconciler({ ...context, namespaces: operations });
  const homes = new HomeChanges(context);
  const scrubbings = new PrefixScrubbings(context);
  let changes = 0;
  const repeated = (step: (replica: Replica) => Promise<void>): ReplicaJobs => {
    const jobs = new ReplicaJobs(context, async (replica) => {
      // Each step changes a document, which may allow the next step.
      for (let seen = -1; seen !== changes && jobs.holds(replica);) {
        seen = changes;
        await step(replica);
      }
    });
    return jobs;
  };
  const placing = repeated((replica) =>
    replica.group === META_GROUP ? reconciler.advance() : homes.advance(replica),
  );
  const scrubbing = repeated((replica) => scrubbings.advance(replica));
  const tick = (): void => {
    if (directory.patterns.pending().length > 0) placing.tick();
    if (directory.patterns.scrubbing().length > 0) scrubbing.tick();
  };
  return {
    operations,
    tick,
    directoryChanged: () => {
      changes += 1;
      tick();
    },
    stop: () => {
      placing.stop();
      scrubbing.stop();
    },
  };
}
