import {
  type ErasureStatus,
  type GroupId,
  META_GROUP,
  type Provenance,
  RESERVED_NAMESPACE_PREFIX,
  StateError,
} from '#contracts';
import { evaluateRead, readNamespace, readPendingErasure, readRemovalReceipt } from '#state-machine';
import { parseStored } from '../../cluster/documents';
import { earlierGroups, joinGivenUp } from '../../cluster/earlier-groups';
import { refuseLostName } from '../../cluster/lost-names';
import type { NodeContext } from '../../cluster/node-context';
import { isMoved, noLeader, unlessRejected } from '../../errors';
import { refuseUnsupported } from '../../group/command-rules';
import { isLeaderless } from '../../group/leader-patience';
import type { Replica } from '../../group/replica';
import { needsLeader, readFrom } from '../../group/replica-reads';
import { REMOVALS_LEVEL } from '../../protocol/levels';
import type { NamespaceOperations } from '../namespaces/namespace-operations';

/** Operators' requests to remove whole namespaces. They work on every node, also outside of a region pin. */
export interface RemovalOperations {
  /** Resolves once the namespace is empty for clients and refuses writes. Returns a removal in progress unchanged. */
  start(ns: string, provenance?: Provenance): Promise<ErasureStatus>;
  /** Returns the removal in progress, else the newest receipt. */
  get(ns: string): Promise<ErasureStatus | undefined>;
  /** Returns the newest receipt from this node's copy of the configuration. */
  storedReceipt(ns: string): ErasureStatus | undefined;
  /** Resolves with `false` if the namespace's group doesn't respond quickly. */
  isInProgress(ns: string): Promise<boolean>;
}

/** The namespace of the meta group that has the receipts. They expire, because a name can identify a person. */
const RECEIPTS = 'admin://removals';
const RECEIPT_SECONDS = 30 * 86_400;
const TIMEOUT_MS = 5_000;
const ROUTE_AGAIN_MS = 50;
const QUICK_TIMEOUT_MS = 1_000;

/** Begins and ends removals. In between, a removal is an ordinary erasure of its group. */
export class Removals implements RemovalOperations {
  constructor(
    private readonly context: NodeContext,
    private readonly namespaces: Pick<NamespaceOperations, 'remove'>,
  ) {}

  async start(ns: string, provenance?: Provenance): Promise<ErasureStatus> {
    const { directory, forwarding, writer } = this.context;
    if (ns.startsWith(RESERVED_NAMESPACE_PREFIX))
      throw new StateError('namespace_denied', `Namespaces under ${RESERVED_NAMESPACE_PREFIX} are reserved.`);
    await writer.refreshed();
    const hasSettings = directory.namespaces.get(ns)?.dropped === false || undefined;
    const command = { kind: 'removal', ns, provenance, hasSettings } as const;
    refuseUnsupported(command, directory.commandLevel);
    unlessRejected(await this.inGroupOf(ns, (group) => forwarding.submit(group, command, TIMEOUT_MS)));
    const removal = await this.get(ns);
    if (removal === undefined) throw new Error('a removal has ended without a receipt');
    return removal;
  }

  async get(ns: string): Promise<ErasureStatus | undefined> {
    const { writer } = this.context;
    await writer.refreshed();
    const pending = await this.inGroupOf(ns, (group) => this.readPending(group, ns, TIMEOUT_MS));
    if (pending !== undefined) return pending;
    await writer.refreshed();
    return this.storedReceipt(ns);
  }

  async isInProgress(ns: string): Promise<boolean> {
    try {
      return (await this.readPending(this.context.routing.groupOf(ns), ns, QUICK_TIMEOUT_MS)) !== undefined;
    } catch (error) {
      if (error instanceof StateError) return false;
      throw error;
    }
  }

  /**
   * Stores the receipt, deletes the settings, and accepts writes again. Without its settings the empty namespace may move,
   * and the leader of its next group continues. The leader repeats this call until the removal has ended.
   */
  async end(replica: Replica, ns: string): Promise<void> {
    const { directory, writer, clock } = this.context;
    if (!replica.proposals.accepts(ns)) return;
    // A deposed leader must not delete the settings of a later namespace with this name.
    await replica.readLinearizable(() => undefined, clock.monotonicMs() + TIMEOUT_MS);
    const receipt = readRemovalReceipt(replica.store, ns);
    if (receipt === undefined) return;
    const earlier = this.storedReceipt(ns);
    if (earlier?.id !== receipt.id) {
      await this.unlinkFromOrigin(replica, ns, receipt.id);
      await this.storeReceipt(ns, withEarlierFindings(receipt, earlier));
    }
    if (directory.namespaces.get(ns)?.dropped === false) await this.namespaces.remove(ns);
    const document = directory.namespaces.get(ns);
    if (document !== undefined) {
      const { group, movingTo, erasing, purging, visited } = document;
      const isSettled =
        group === replica.group && movingTo === undefined && erasing.length + purging.length === 0;
      if (!isSettled) return;
      await this.markGroups(earlierGroups(document, directory));
      if (visited.length > 0) await writer.writeNamespace({ ...document, visited: [], confined: undefined });
    }
    const command = { kind: 'removal', ns, ends: receipt.id } as const;
    await replica.proposals.submit({ command, deadlineMs: clock.monotonicMs() + TIMEOUT_MS });
  }

  /** Otherwise the receipts of the origin would name the next tenant of this name as a fork. */
  private async unlinkFromOrigin({ store }: Replica, fork: string, id: number): Promise<void> {
    const ns = readPendingErasure(store, readNamespace(store, fork)?.number ?? 0, id)?.origin;
    if (ns === undefined) return;
    const command = { kind: 'fork', ns, step: { action: 'unlink', fork }, entries: [] } as const;
    const outcome = await this.inGroupOf(ns, (group) =>
      this.context.forwarding.submit(group, command, TIMEOUT_MS),
    );
    // An origin that is being removed refuses with `conflict`, and has no links.
    if (outcome.kind === 'rejected' && outcome.code !== 'conflict') unlessRejected(outcome);
  }

  /** A removal leaves backups as they are, so the later pin of a pattern must still find these groups. */
  private async markGroups(earlier: readonly GroupId[]): Promise<void> {
    const { directory, writer } = this.context;
    for (const group of earlier) {
      const document = directory.groups.get(group);
      if (document && !document.hasRemoved) await writer.writeGroup({ ...document, hasRemoved: true });
    }
  }

  private async readPending(
    group: GroupId,
    ns: string,
    timeoutMs: number,
  ): Promise<ErasureStatus | undefined> {
    const { directory, driver, forwarding } = this.context;
    if (directory.commandLevel < REMOVALS_LEVEL) return undefined;
    const request = { kind: 'removal', ns } as const;
    const options = { consistency: { kind: 'linearizable' }, timeoutMs } as const;
    const replica = driver.get(group);
    const isLocal = replica !== undefined && !needsLeader(replica, options);
    const { outcome } = await (isLocal
      ? readFrom(replica, request, options, this.context)
      : forwarding.read(group, request, options));
    return outcome.kind === 'erasure' ? outcome.erasure : undefined;
  }

  storedReceipt(ns: string): ErasureStatus | undefined {
    const meta = this.context.driver.get(META_GROUP);
    if (meta === undefined) throw noLeader();
    const stored = evaluateRead(meta.store, { kind: 'get', ns: RECEIPTS, id: ns });
    return stored.kind === 'object' ? (parseStored(stored.json).body['receipt'] as ErasureStatus) : undefined;
  }

  private storeReceipt(ns: string, receipt: ErasureStatus): Promise<void> {
    const bodyJson = JSON.stringify({ receipt });
    return this.context.writer.write({
      kind: 'write',
      ns: RECEIPTS,
      operations: [
        { op: 'put', id: ns, type: 'object', bodyJson, tags: {}, parents: [], ttlSeconds: RECEIPT_SECONDS },
      ],
    });
  }

  /** Waits for a move or an election. Unlike the router, it also works outside of the namespace's regions. */
  private async inGroupOf<Result>(ns: string, run: (group: GroupId) => Promise<Result>): Promise<Result> {
    const { routing, directory, clock } = this.context;
    const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
    for (;;) {
      try {
        return await run(routing.groupOf(ns));
      } catch (error) {
        if (!isMoved(error) && !isLeaderless(error)) throw error;
        refuseLostName(ns, directory);
        if (clock.monotonicMs() >= deadlineMs) throw noLeader();
      }
      await new Promise<void>((resolve) => clock.after(ROUTE_AGAIN_MS, resolve));
    }
  }
}

/** A repetition must not replace the only record of the erased data and its forks with an empty one. */
function withEarlierFindings(receipt: ErasureStatus, earlier: ErasureStatus | undefined): ErasureStatus {
  if (!receipt.foundNothing || earlier === undefined) return receipt;
  const { id, nodes, completedMs, givenUp = [] } = receipt;
  const allGivenUp = joinGivenUp([...(earlier.givenUp ?? []), ...givenUp]);
  return { ...earlier, id, nodes, completedMs, givenUp: allGivenUp.length > 0 ? allGivenUp : undefined };
}
