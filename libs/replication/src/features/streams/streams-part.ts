import type { NodePart } from '../../cluster/node-part';
import { CombinedStreams } from './combined-streams';

/** Combines the operations on the streams of a namespace at its leader. */
export function streamsPart(): NodePart {
  return { stage: () => new CombinedStreams() };
}
