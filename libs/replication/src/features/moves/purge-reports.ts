import { type GivenUp, type GroupId, logIndex } from '#contracts';
import type { NamespaceDocument, Purge } from '../../cluster/documents';
import { isPurgedIn, joinGivenUp, purgeKey } from '../../cluster/earlier-groups';
import { expectedMembers } from '../../cluster/expected-members';
import type { NodeContext } from '../../cluster/node-context';
import type { NodeStatus } from '../../protocol/node-status';

/** The purge of a retired group covers all its entries. A node reports it only after it has deleted its replica. */
export const WHOLE_LOG = logIndex(2 ** 48);

/** Reads from the status of all nodes whether the bytes of a namespace or a pattern are gone. */
export class PurgeReports {
  private gathering: Promise<readonly NodeStatus[]> | undefined;

  constructor(private readonly context: Pick<NodeContext, 'directory' | 'gather'>) {}

  /** Returns the document's lost restore points, once all nodes that take part in a purge have reported it. */
  async resultOf(
    document: Pick<NamespaceDocument, 'ns' | 'settings' | 'givenUp'>,
    purging: Purge,
  ): Promise<{ readonly givenUp: readonly GivenUp[] | undefined } | undefined> {
    const { group, index, keepsBackups } = purging;
    const statuses = await this.sharedStatuses();
    const key = purgeKey(document.ns, purging);
    const hasPurged = ({ scrubbed, replicas }: NodeStatus): boolean =>
      scrubbed === undefined
        ? replicas.every(
            (one) => one.group !== group || (keepsBackups ? (one.clearedTo ?? 0) : one.scrubbedTo) >= index,
          )
        : key in scrubbed;
    if (!this.haveAll(statuses, hasPurged, (region) => isPurgedIn(region, document, purging)))
      return undefined;
    const givenUp = joinGivenUp([
      ...(document.givenUp ?? []),
      ...statuses.flatMap(({ scrubbed }) => scrubbed?.[key] ?? []),
    ]);
    return { givenUp: givenUp.length === 0 ? undefined : givenUp };
  }

  /** Whether no node has a replica of a group. */
  async isDeleted(group: GroupId): Promise<boolean> {
    const statuses = await this.context.gather();
    return this.haveAll(statuses, ({ replicas }) => replicas.every((one) => one.group !== group));
  }

  /** Thousands of erased namespaces can wait for their purge. An older status only delays its end. */
  private sharedStatuses(): Promise<readonly NodeStatus[]> {
    this.gathering ??= this.context.gather().finally(() => (this.gathering = undefined));
    return this.gathering;
  }

  /** Every former member may still have bytes of the namespace, so nodes without a replica count too. */
  private haveAll(
    statuses: readonly NodeStatus[],
    isClean: (status: NodeStatus) => boolean,
    counts: (region: string) => boolean = () => true,
  ): boolean {
    return expectedMembers(this.context.directory.nodes).every(({ member, region }) => {
      const status = statuses.find((one) => one.member === member);
      return !counts(region) || (status?.forgetting === false && isClean(status));
    });
  }
}
