import type { Command, CommandOutcome } from '#contracts';
import { BEING_REMOVED, isRefusedByRemoval, readNamespace } from '#state-machine';
import { META_NAMESPACES } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { ledReplicas } from '../../jobs/subjects';
import type { NamespaceOperations } from '../namespaces/namespace-operations';
import { type RemovalOperations, Removals } from './removals';
import { UnusedRoutes } from './unused-routes';

export interface RemovalsPart extends NodePart {
  readonly operations: RemovalOperations;
  readonly end: Removals['end'];
}

/** Removes whole namespaces, and the routes that no namespace needs any more. */
export function removalsPart(context: NodeContext, namespaces: NamespaceOperations): RemovalsPart {
  const removals = new Removals(context, namespaces);
  const routes = new UnusedRoutes(context);
  context.jobs.add({
    name: 'unused_routes',
    ...ledReplicas(context.driver),
    work: (_, replica) => routes.advance(replica),
  });
  return {
    operations: removals,
    end: (replica, ns) => removals.end(replica, ns),
    stage: (replica) => ({
      admit: (proposal, next) => {
        const { command } = proposal;
        if (command.kind !== 'ownership') return refusalByRemoval(replica, command);
        return next(proposal).finally(() => routes.noteChange(replica, command.ns));
      },
    }),
    directoryChanged: ({ changes }) => {
      const batches = changes?.filter(({ ns }) => ns === META_NAMESPACES.namespaces);
      const names = batches?.flatMap(({ events }) => events.map(({ id }) => id));
      if (names === undefined) return routes.checkAllAgain();
      for (const replica of context.driver.all()) for (const ns of names) routes.noteChange(replica, ns);
    },
  };
}

/** The state machine would reject these commands too, but their data would be in the log after it was rewritten. */
function refusalByRemoval(replica: Replica, command: Command): Promise<CommandOutcome> | undefined {
  if (!('ns' in command) || !isRefusedByRemoval(command.kind)) return undefined;
  if (readNamespace(replica.reader, command.ns)?.removalId === undefined) return undefined;
  return Promise.resolve({ kind: 'rejected', code: 'conflict', detail: BEING_REMOVED });
}
