import { encodeCommand } from '#codec';
import {
  type CommitSeq,
  type GroupId,
  type LogIndex,
  memberId,
  type MemberId,
  type Term,
  type WriteCommand,
} from '#contracts';
import { ApplyBatch, type Digest, markRestored, readApplied, type StateReader } from '#state-machine';
import { Directory } from '../cluster/directory';
import { groupBody, type GroupDocument, META_NAMESPACES, nodeBody } from '../cluster/documents';
import { ENDED, wasEnded, wasRetired } from '../cluster/groups-in-use';
import type { FoundingMember } from '../cluster/identity';
import { beginState } from '../group/bootstrap';
import { DEFAULT_GROUP } from '../group/default-group';
import { CONF_STATE_KEY, encodeConfState, encodeInstalled, INSTALLED_KEY } from '../group/replica-rows';
import type { StateStore } from '../ports';
import { COMMAND_LEVEL } from '../protocol/levels';

/** The identity of a restored node, which becomes the only member of a new cluster. */
export interface RestoredSelf extends Omit<FoundingMember, 'member'> {
  /** Its previous member id, if it had one. */
  readonly member: MemberId | undefined;
}

/**
 * Turns the restored meta group into that of a cluster with one node: removes all other nodes for good, and makes this
 * one the holder of every group that its region may hold. The other groups can never get a replica again, so they are given
 * up: snapshots and backups don't wait for them, and a later pin to their regions gets a new group.
 *
 * Returns this node's member id from now on. Ids of earlier nodes are not used again.
 */
export function takeOverMeta(
  store: StateStore,
  self: RestoredSelf,
  on: { readonly digest: Digest; readonly timeMs: number },
): MemberId {
  const directory = new Directory();
  directory.refresh(store);
  const known = directory.activeByName(self.name);
  if (directory.nodes.size === 0) return self.member ?? memberId(1);
  const member = known?.member ?? memberId(Math.max(...directory.nodes.keys()) + 1);
  const nodes = [...directory.nodes.values()]
    .filter((node) => node.member !== member && node.state !== 'removed')
    .map((node) => ({ ...node, state: 'removed' as const }));
  const own = { ...self, member, httpUrl: '', state: 'active' as const, commandLevel: COMMAND_LEVEL };
  const commands: WriteCommand[] = [
    write(
      META_NAMESPACES.nodes,
      [own, ...nodes].map((node) => [String(node.member), nodeBody(node)]),
    ),
  ];
  const groups = remainingGroups(directory).map((group): readonly [string, string] => {
    const alone = { forming: false, founders: [member], voters: [member], learners: [] };
    return [String(group.group), groupBody({ ...group, ...(isAllowed(group, self.region) ? alone : ENDED) })];
  });
  if (groups.length > 0) commands.push(write(META_NAMESPACES.groups, groups));
  const { appliedIndex, appliedTerm } = readApplied(store);
  const batch = new ApplyBatch(store, on.digest);
  for (const [at, command] of commands.entries()) {
    const index = (appliedIndex + 1 + at) as LogIndex;
    const { outcome } = batch.apply(index, appliedTerm, encodeCommand(command, on.timeMs));
    if (outcome.kind === 'rejected') throw new Error(`a restored document was rejected: ${outcome.detail}`);
  }
  store.write(batch.finish());
  return member;
}

/** A group whose data could not be restored, and the namespaces that were in it. */
export interface LostGroup {
  readonly group: GroupId;
  readonly namespaces: readonly string[];
  /** The patterns, such as `t/eu/*`, of which it contained some or all namespaces. */
  readonly patterns: readonly string[];
  /** Whether it also contained namespaces without settings. */
  readonly isDefault: boolean;
  /** Whether a node of the region may hold it. If not, its namespaces stay unavailable. */
  readonly isAllowed: boolean;
  /** Whether its cluster had given it up, so that only an earlier moment has its data. */
  readonly isGivenUp: true | undefined;
  /** Whether it had no data. Snapshots lose the parts of such a group when it ends. */
  readonly isEmpty: true | undefined;
}

/** Returns the groups in the meta group's documents that were not restored. */
export function lostGroups(
  meta: StateReader,
  restored: ReadonlySet<GroupId>,
  region: string,
): readonly LostGroup[] {
  const directory = new Directory();
  directory.refresh(meta);
  const lost = remainingGroups(directory).filter(({ group }) => !restored.has(group));
  return lost.map((document) => ({
    group: document.group,
    namespaces: [...directory.namespaces.values()]
      .filter(({ group }) => group === document.group)
      .map(({ ns }) => ns),
    patterns: [...directory.patterns.values()]
      .filter(({ homes = [], change }) => [...homes, ...(change?.to ?? [])].includes(document.group))
      .map(({ prefix }) => `${prefix}*`),
    isDefault: document.isHome ?? document.group === DEFAULT_GROUP,
    isAllowed: isAllowed(document, region),
    isGivenUp: wasEnded(document) || undefined,
    isEmpty: document.isEmpty,
  }));
}

/** Gives a lost group an empty state that serves its namespaces, so that they can be written again. */
export function beginLost(
  store: StateStore,
  { namespaces }: LostGroup,
  on: { readonly meta: StateReader; readonly digest: Digest; readonly timeMs: number },
): void {
  beginState(store, [], on.digest);
  const directory = new Directory();
  directory.refresh(on.meta);
  const { appliedIndex, appliedTerm } = readApplied(store);
  const batch = new ApplyBatch(store, on.digest);
  for (const [at, ns] of namespaces.entries()) {
    const generation = directory.namespaces.get(ns)?.generation ?? 0;
    const command = { kind: 'ownership', ns, generation, state: 'owned', seqFloor: 0 as CommitSeq } as const;
    batch.apply((appliedIndex + 1 + at) as LogIndex, appliedTerm, encodeCommand(command, on.timeMs));
  }
  store.write(batch.finish());
}

const remainingGroups = ({ groups }: Directory): readonly GroupDocument[] =>
  [...groups.values()].filter((document) => !wasRetired(document));

const isAllowed = ({ regions }: Pick<GroupDocument, 'regions'>, region: string): boolean =>
  regions?.includes(region) ?? true;

/** The start of a restored group's log. */
export interface RestoredGroup {
  readonly group: GroupId;
  readonly index: LogIndex;
  readonly term: Term;
  readonly commitSeq: CommitSeq;
}

/**
 * Completes the restore of one group's state, which must already have its documents. The node becomes its only member,
 * and the next commit position is above `lastSeq`, the last one that may ever have been given out. Earlier history
 * counts as compacted, so that watchers that saw more than was restored are notified.
 */
export function beginAlone(
  store: StateStore,
  group: GroupId,
  options: { readonly member: MemberId; readonly lastSeq: CommitSeq },
): RestoredGroup {
  const { member, lastSeq } = options;
  const configuration = {
    voters: [member],
    votersOutgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
  };
  const { appliedIndex: index, appliedTerm: term, commitSeq: restoredTo } = readApplied(store);
  // Skips one position even if nothing is known to be missing: a watcher at the last position would otherwise continue
  // without noticing the restore.
  const commitSeq = (Math.max(restoredTo, lastSeq) + 1) as CommitSeq;
  markRestored(store, commitSeq);
  store.write({
    puts: [
      [CONF_STATE_KEY, encodeConfState(configuration)],
      [INSTALLED_KEY, encodeInstalled(index)],
    ],
    deletes: [],
  });
  return { group, index, term, commitSeq };
}

function write(ns: string, documents: readonly (readonly [id: string, bodyJson: string])[]): WriteCommand {
  const operations = documents.map(
    ([id, bodyJson]) => ({ op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [] }) as const,
  );
  return { kind: 'write', ns, operations };
}
