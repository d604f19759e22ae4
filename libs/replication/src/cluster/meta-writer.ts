import { type CommitSeq, META_GROUP, StateError, type WriteCommand } from '#contracts';
import { noLeader } from '../errors';
import { DEFAULT_GROUP } from '../group/default-group';
import type { Driver } from '../group/driver';
import { whileLeaderless } from '../group/leader-patience';
import type { Forwarding } from '../peers/forwarding';
import type { Clock } from '../ports';
import type { Versioned } from './directory';
import {
  groupBody,
  type GroupDocument,
  META_NAMESPACES,
  namespaceBody,
  type NamespaceDocument,
  neverPlaced,
  nodeBody,
  type NodeDocument,
  REMOVALS_MARK,
} from './documents';

const TIMEOUT_MS = 5_000;

/**
 * Writes documents of the meta group, from any node, by compare-and-set. While the group elects a leader, a write waits
 * for at most `patienceMs`; then it rejects with `no_leader`.
 */
export class MetaWriter {
  constructor(
    private readonly driver: Driver,
    private readonly clock: Clock,
    private readonly forwarding: Pick<Forwarding, 'submit'>,
    private readonly patienceMs: number,
  ) {}

  get leads(): boolean {
    return this.driver.get(META_GROUP)?.isLeader === true;
  }

  /** Resolves once this node's directory contains everything that was written before the call. */
  async refreshed(): Promise<void> {
    await whileLeaderless(this.clock, this.patienceMs, async () => {
      const meta = this.driver.get(META_GROUP);
      if (meta === undefined) throw noLeader();
      await meta.readLinearizable(() => undefined, this.clock.monotonicMs() + TIMEOUT_MS);
    });
  }

  /**
   * Creates (without a version) or replaces nodes, all or none. Rejects with `precondition_failed` when one changed.
   */
  async writeNodes(nodes: readonly (NodeDocument | Versioned<NodeDocument>)[]): Promise<void> {
    await this.write({
      kind: 'write',
      ns: META_NAMESPACES.nodes,
      operations: nodes.map((node) => document(String(node.member), nodeBody(node), versionOf(node))),
    });
  }

  async writeGroup(...groups: readonly (GroupDocument | Versioned<GroupDocument>)[]): Promise<void> {
    await this.write({
      kind: 'write',
      ns: META_NAMESPACES.groups,
      operations: groups.map((group) => document(String(group.group), groupBody(group), versionOf(group))),
    });
  }

  async writeNamespace(namespace: NamespaceDocument | Versioned<NamespaceDocument>): Promise<void> {
    await this.write({
      kind: 'write',
      ns: META_NAMESPACES.namespaces,
      operations: [document(namespace.ns, namespaceBody(namespace), versionOf(namespace))],
    });
  }

  /**
   * Writes a namespace with the placement that an operator has requested. That was decided from nodes that were read
   * together with this version of {@link REMOVALS_MARK}. Rejects with `precondition_failed` also if a node has started
   * to leave since then.
   */
  async placeNamespace(
    namespace: NamespaceDocument | Versioned<NamespaceDocument>,
    removals: CommitSeq | undefined,
  ): Promise<void> {
    const isUnchanged = removals === undefined ? { ifNoneMatch: true } : { ifMatch: removals };
    await this.write({
      kind: 'write',
      ns: META_NAMESPACES.namespaces,
      operations: [
        { op: 'check', id: REMOVALS_MARK, ...isUnchanged },
        document(namespace.ns, namespaceBody(namespace), versionOf(namespace)),
      ],
    });
  }

  /** A node is about to be removed: rejects placements that were decided before this and are not written yet. */
  async markRemoval(): Promise<void> {
    const bodyJson = namespaceBody({ ...neverPlaced(REMOVALS_MARK, DEFAULT_GROUP), dropped: true });
    await this.write({
      kind: 'write',
      ns: META_NAMESPACES.namespaces,
      operations: [{ op: 'put', id: REMOVALS_MARK, type: 'object', bodyJson, tags: {}, parents: [] }],
    });
  }

  async write(command: WriteCommand): Promise<void> {
    const outcome = await whileLeaderless(this.clock, this.patienceMs, () =>
      this.forwarding.submit(META_GROUP, command, TIMEOUT_MS),
    );
    if (outcome.kind === 'rejected') throw new StateError(outcome.code, outcome.detail, outcome.extras);
  }
}

function document(
  id: string,
  bodyJson: string,
  version: CommitSeq | undefined,
): WriteCommand['operations'][number] {
  const condition = version === undefined ? { ifNoneMatch: true } : { ifMatch: version };
  return { op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [], ...condition };
}

function versionOf(document: object): CommitSeq | undefined {
  return 'version' in document ? (document as { readonly version: CommitSeq }).version : undefined;
}
