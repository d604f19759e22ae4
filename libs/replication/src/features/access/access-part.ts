import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ReplicatedAccessDocuments } from './access-documents';
import type { AccessDocuments } from './access-operations';

export interface AccessPart extends NodePart {
  readonly operations: AccessDocuments;
}

/** Keeps the documents that authorize requests in memory. */
export function accessPart(context: NodeContext): AccessPart {
  const documents = new ReplicatedAccessDocuments(context);
  return {
    operations: documents,
    directoryChanged: ({ meta, changes }) => documents.follow(meta.store, changes),
  };
}
