import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { NamespacesPart } from '../namespaces/namespaces-part';
import type { RemovalsPart } from '../removals/removals-part';
import type { LogCopies } from '../reservations/log-copies';
import type { ForkOperations } from './fork-operations';
import { forkRoomStage } from './fork-room';
import { Forks } from './forks';
import type { DefaultSettings } from './inherited-settings';

export interface ForksPart extends NodePart {
  readonly operations: ForkOperations;
}

/** Forks and merges namespaces. It needs no events: a draining router rejects the steps that are still to come. */
export function forksPart(
  context: NodeContext,
  defaults: DefaultSettings,
  { namespaces, removals }: { readonly namespaces: NamespacesPart; readonly removals: RemovalsPart },
  copies: LogCopies,
): ForksPart {
  return {
    operations: new Forks({
      ...defaults,
      ...context,
      namespaces: namespaces.operations,
      removals: removals.operations,
    }),
    stage: (replica) => forkRoomStage(context, copies, replica),
  };
}
