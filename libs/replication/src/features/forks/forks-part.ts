import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { NamespaceOperations } from '../namespaces/namespace-operations';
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
  namespaces: NamespaceOperations,
  copies: LogCopies,
): ForksPart {
  return {
    operations: new Forks({ ...defaults, ...context, namespaces }),
    stage: (replica) => forkRoomStage(context, copies, replica),
  };
}
