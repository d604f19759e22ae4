import { META_GROUP } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ledReplicas } from '../../jobs/subjects';
import type { MovesPart } from '../moves/moves-part';
import { HomeChanges } from './home-changes';
import { NamespaceAdmin } from './namespace-admin';
import { PatternReconciler } from './pattern-reconciler';
import { PrefixPurges } from './prefix-purges';

export interface NamespacesPart extends NodePart {
  readonly operations: NamespaceAdmin;
}

/** Serves operators' requests about the settings and placements of namespaces, and applies those of patterns. */
export function namespacesPart(context: NodeContext, { cancelMove }: MovesPart): NamespacesPart {
  const { directory, driver, jobs } = context;
  const operations = new NamespaceAdmin({ ...context, cancelMove });
  const reconciler = new PatternReconciler({ ...context, namespaces: operations });
  const homes = new HomeChanges(context);
  const purges = new PrefixPurges(context);
  const placing = jobs.add({
    name: 'pattern_placement',
    ...ledReplicas(driver),
    isDue: () => directory.patterns.pending().length > 0,
    work: (pass, replica) =>
      replica.group === META_GROUP ? reconciler.advance(pass) : homes.advance(pass, replica),
  });
  const purging = jobs.add({
    name: 'pattern_erasure',
    ...ledReplicas(driver),
    isDue: () => directory.patterns.purging().length > 0,
    work: (pass, replica) => purges.advance(pass, replica),
  });
  return {
    operations,
    // Each step changes a document, which may allow the next step.
    directoryChanged: () => {
      for (const job of [placing, purging]) for (const replica of [...driver.all()]) job.wake(replica);
    },
  };
}
