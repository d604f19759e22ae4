import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { StateReopening } from './state-reopening';

/** Reopens the states that a full disk has stopped. */
export function diskReliefPart(context: NodeContext): NodePart {
  const reopening = new StateReopening(context);
  return { tick: () => reopening.tick(), stop: () => reopening.stop() };
}
