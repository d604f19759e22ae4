import type { Quota } from '../../cluster/documents';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import { heldReplicas } from '../../jobs/subjects';
import type { NamespaceOperations } from '../namespaces/namespace-operations';
import type { LogCopies } from '../reservations/log-copies';
import { GroupRewinds } from './group-rewinds';
import { RewindRequests } from './rewind-requests';

export interface RewindsPart extends NodePart {
  readonly operations: Pick<RewindRequests, 'rewind'>;
}

/** Returns namespaces to moments of their history; see docs/adr/0240-rewinds.md. */
export function rewindsPart(
  context: NodeContext,
  { defaultQuota }: { readonly defaultQuota?: Quota | undefined },
  namespaces: Pick<NamespaceOperations, 'settings'>,
  copies: LogCopies,
): RewindsPart {
  const quotaOf = (ns: string): Quota => ({ ...defaultQuota, ...namespaces.settings(ns)?.quota });
  const groups = new WeakMap<Replica, GroupRewinds>();
  const job = context.jobs.add({
    name: 'rewind',
    // A former leader still has to release the room of its rewinds.
    ...heldReplicas(context.driver),
    isDue: (replica) => groups.get(replica)?.isDue === true,
    work: async (pass, replica) => groups.get(replica)?.run(pass),
  });
  return {
    operations: new RewindRequests(context),
    stage: (replica) => {
      const rewinds = new GroupRewinds({ ...context, copies, quotaOf }, replica, () => job.wake(replica));
      groups.set(replica, rewinds);
      return rewinds;
    },
  };
}
