import { type CommitSeq, META_GROUP, type PutOperation, type WriteCommand } from '#contracts';
import { noLeader, unlessRejected } from '../errors';
import { DEFAULT_GROUP } from '../group/default-group';
import type { Driver } from '../group/driver';
import { whileLeaderless } from '../group/leader-patience';
import { patternOf } from '../group/prefix-map';
import type { Forwarding } from '../peers/forwarding';
import type { Clock } from '../ports';
import type { Directory, Versioned } from './directory';
import {
  groupBody,
  type GroupDocument,
  META_NAMESPACES,
  namespaceBody,
  type NamespaceDocument,
  neverPlaced,
  nodeBody,
  type NodeDocument,
  patternBody,
  type PatternDocument,
  PINS_MARK,
  REMOVALS_MARK,
} from './documents';
import { namedRegions } from './effective-settings';

type Operation = WriteCommand['operations'][number];

const TIMEOUT_MS = 5_000;
const MARK_BODY = namespaceBody({ ...neverPlaced(REMOVALS_MARK, DEFAULT_GROUP), dropped: true });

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
      operations: nodes.map((node) => putDocument(String(node.member), nodeBody(node), versionOf(node))),
    });
  }

  async writeGroup(...groups: readonly (GroupDocument | Versioned<GroupDocument>)[]): Promise<void> {
    await this.write({
      kind: 'write',
      ns: META_NAMESPACES.groups,
      operations: groups.map((group) => putDocument(String(group.group), groupBody(group), versionOf(group))),
    });
  }

  async writeNamespace(namespace: NamespaceDocument | Versioned<NamespaceDocument>): Promise<void> {
    await this.writeSettings([putNamespace(namespace)]);
  }

  /**
   * Writes a namespace with the placement that an operator has requested. That was decided from nodes that were read
   * together with this version of {@link REMOVALS_MARK}. Rejects with `precondition_failed` also if a node has started
   * to leave since then, or a pattern has changed.
   */
  async placeNamespace(
    namespace: NamespaceDocument | Versioned<NamespaceDocument>,
    removals: CommitSeq | undefined,
  ): Promise<void> {
    const marks = namedRegions(namespace.settings).length > 0 ? [putMark(PINS_MARK)] : [];
    await this.writeSettings([unchanged(REMOVALS_MARK, removals), putNamespace(namespace), ...marks]);
  }

  /** Creates the documents of namespaces, all or none, unless their pattern has changed. */
  async createNamespaces(
    namespaces: readonly NamespaceDocument[],
    { prefix, version }: Versioned<PatternDocument>,
  ): Promise<void> {
    await this.writeSettings([unchanged(patternOf(prefix), version), ...namespaces.map(putNamespace)]);
  }

  /** Deletes the documents of namespaces, all or none, unless one of them or a pattern has changed. */
  async deleteNamespaces(
    namespaces: readonly Versioned<NamespaceDocument>[],
    removals: CommitSeq | undefined,
  ): Promise<void> {
    const deletions = namespaces.map(({ ns, version }): Operation => ({
      op: 'delete',
      id: ns,
      ifMatch: version,
    }));
    await this.writeSettings([unchanged(REMOVALS_MARK, removals), ...deletions]);
  }

  /** Records the progress of a pattern. */
  async writePattern(pattern: Versioned<PatternDocument>): Promise<void> {
    await this.writeSettings([putPattern(pattern)]);
  }

  /**
   * Writes new settings or homes of a pattern, which were decided at these versions of the marks. Rejects placements that
   * were decided before this and are not written yet.
   */
  async placePattern(
    pattern: PatternDocument | Versioned<PatternDocument>,
    { removals, pins }: Pick<Directory, 'removals' | 'pins'>,
  ): Promise<void> {
    await this.writeSettings([
      unchanged(PINS_MARK, pins),
      putDocument(REMOVALS_MARK, MARK_BODY, removals),
      putPattern(pattern),
    ]);
  }

  /** A node is about to be removed: rejects placements that were decided before this and are not written yet. */
  async markRemoval(): Promise<void> {
    await this.writeSettings([putMark(REMOVALS_MARK)]);
  }

  private writeSettings(operations: readonly Operation[]): Promise<void> {
    return this.write({ kind: 'write', ns: META_NAMESPACES.namespaces, operations });
  }

  async write(command: WriteCommand): Promise<void> {
    const outcome = await whileLeaderless(this.clock, this.patienceMs, () =>
      this.forwarding.submit(META_GROUP, command, TIMEOUT_MS),
    );
    unlessRejected(outcome);
  }
}

/** Creates a document, or replaces the one with this version. */
export function putDocument(id: string, bodyJson: string, version: CommitSeq | undefined): Operation {
  const condition = version === undefined ? { ifNoneMatch: true } : { ifMatch: version };
  return { ...putRegardless(id, bodyJson), ...condition };
}

/** Creates or replaces a document, whatever its version. */
export function putRegardless(id: string, bodyJson: string): PutOperation {
  return { op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [] };
}

function putNamespace(namespace: NamespaceDocument): Operation {
  return putDocument(namespace.ns, namespaceBody(namespace), versionOf(namespace));
}

function putPattern(pattern: PatternDocument): Operation {
  return putDocument(patternOf(pattern.prefix), patternBody(pattern), versionOf(pattern));
}

function putMark(id: string): Operation {
  return putRegardless(id, MARK_BODY);
}

function unchanged(id: string, version: CommitSeq | undefined): Operation {
  return { op: 'check', id, ...(version === undefined ? { ifNoneMatch: true } : { ifMatch: version }) };
}

function versionOf(document: object): CommitSeq | undefined {
  return 'version' in document ? (document as { readonly version: CommitSeq }).version : undefined;
}
