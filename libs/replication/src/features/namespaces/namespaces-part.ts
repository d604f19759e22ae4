import { META_GROUP } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ReplicaJobs } from '../../group/replica-jobs';
import type { MovesPart } from '../moves/moves-part';
import { HomeChanges } from './home-changes';
import { NamespaceAdmin } from './namespace-admin';
import { PatternReconciler } from './pattern-reconciler';

export interface NamespacesPart extends NodePart {
  readonly operations: NamespaceAdmin;
}

/** Serves operators' requests about the settings and placements of namespaces, and applies those of patterns. */
export function namespacesPart(context: NodeContext, { cancelMove }: MovesPart): NamespacesPart {
  const { directory } = context;
  const operations = new NamespaceAdmin({ ...context, cancelMove });
  const reconciler = new PatternReconciler({ ...context, placeAgain: (ns) => operations.placeAgain(ns) });
  const homes = new HomeChanges(context);
  let changes = 0;
  const jobs = new ReplicaJobs(context, async (replica) => {
    // Each step changes a document, which may allow the next step.
    for (let seen = -1; seen !== changes && jobs.holds(replica);) {
      seen = changes;
      await (replica.group === META_GROUP ? reconciler.advance() : homes.advance(replica));
    }
  });
  const tick = (): void => {
    if (directory.patterns.pending().length > 0) jobs.tick();
  };
  return {
    operations,
    tick,
    directoryChanged: () => {
      changes += 1;
      tick();
    },
    stop: () => jobs.stop(),
  };
}
