import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { PartialCopies } from './partial-copies';
import { StateReopening } from './state-reopening';

export interface DiskReliefPart extends NodePart {
  readonly partialCopies: Pick<PartialCopies, 'deleteAtStart'>;
}

/** Deletes incomplete copies from a full disk, and reopens the states that it has stopped. */
export function diskReliefPart(context: NodeContext): DiskReliefPart {
  const partialCopies = new PartialCopies(context);
  const reopening = new StateReopening(context);
  return {
    partialCopies,
    tick: () => reopening.tick(),
    stop: () => reopening.stop(),
  };
}
