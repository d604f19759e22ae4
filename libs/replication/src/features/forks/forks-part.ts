import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { LogCopies } from '../reservations/log-copies';
import type { ForksOptions } from './fork-builder';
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
  operations: Pick<ForksOptions, 'namespaces' | 'removals'>,
  copies: LogCopies,
): ForksPart {
  return {
    operations: new Forks({ ...defaults, ...context, ...operations }),
    stage: (replica) => forkRoomStage(context, copies, replica),
  };
}
