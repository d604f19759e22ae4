import { StateError } from '#contracts';
import { BEING_REMOVED, isRefusedByRemoval, readNamespace } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { NamespaceOperations } from '../namespaces/namespace-operations';
import { type RemovalOperations, Removals } from './removals';

export interface RemovalsPart extends NodePart {
  readonly operations: RemovalOperations;
  readonly end: Removals['end'];
}

/** Removes whole namespaces. */
export function removalsPart(context: NodeContext, namespaces: NamespaceOperations): RemovalsPart {
  const removals = new Removals(context, namespaces);
  return {
    operations: removals,
    end: (replica, ns) => removals.end(replica, ns).catch(retryLater),
    stage: refusingStage,
  };
}

/** One removal that has to wait must not delay the other erasures of its group. */
function retryLater(error: unknown): void {
  if (!(error instanceof StateError)) throw error;
}

/** The state machine would reject these commands too, but their data would be in the log after it was rewritten. */
function refusingStage(replica: Replica): Stage {
  return {
    admit: ({ command }) => {
      if (!('ns' in command) || !isRefusedByRemoval(command.kind)) return undefined;
      if (readNamespace(replica.reader, command.ns)?.removalId === undefined) return undefined;
      return Promise.resolve({ kind: 'rejected', code: 'conflict', detail: BEING_REMOVED });
    },
  };
}
