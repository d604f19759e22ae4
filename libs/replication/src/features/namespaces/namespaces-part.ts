import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { MovesPart } from '../moves/moves-part';
import { NamespaceAdmin } from './namespace-admin';

export interface NamespacesPart extends NodePart {
  readonly operations: NamespaceAdmin;
}

/** Serves operators' requests about the settings and placements of namespaces. */
export function namespacesPart(context: NodeContext, { cancelMove }: MovesPart): NamespacesPart {
  return { operations: new NamespaceAdmin({ ...context, cancelMove }) };
}
