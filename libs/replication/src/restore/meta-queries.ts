import type { GroupId, MemberId } from '#contracts';
import type { StateReader } from '#state-machine';
import { Directory } from '../cluster/directory';
import type { NodeDocument } from '../cluster/documents';
import { wasEnded } from '../cluster/groups-in-use';
import { nodeOf } from '../cluster/shards';

/** Returns the groups in a state of the meta group, including those that have ended. */
export function groupsOf(meta: StateReader): readonly GroupId[] {
  return [...directoryOf(meta).groups.keys()];
}

/** Returns the groups that a snapshot with this state of the meta group contains. */
export function snapshotGroupsOf(meta: StateReader): readonly GroupId[] {
  return [...directoryOf(meta).groups.values()].filter((one) => !wasEnded(one)).map(({ group }) => group);
}

/** Whether a state of the meta group has no other active node: then no other node gives out commit positions. */
export function isOnlyNode(meta: StateReader, member: MemberId): boolean {
  return [...directoryOf(meta).nodes.values()].every(
    (node) => node.member === member || node.state === 'removed',
  );
}

/** Returns the current node with this name. */
export function nodeNamed(meta: StateReader, name: string): NodeDocument | undefined {
  return directoryOf(meta).activeByName(name);
}

/** Returns the number of home groups; `undefined` in the first moments of a cluster, when all its groups are. */
export function homeGroupsIn(meta: StateReader): number | undefined {
  const groups = [...directoryOf(meta).groups.values()];
  return groups.length === 0 ? undefined : Math.max(1, groups.filter(({ isHome }) => isHome).length);
}

/** Returns the groups that a node with several shards votes in; none for any other node. */
export function groupsInShards(meta: StateReader, node: string): readonly GroupId[] {
  const directory = directoryOf(meta);
  if (directory.activeByName(node)?.shards === undefined) return [];
  const isHere = (member: MemberId): boolean => nodeOf(directory.nodes.get(member)?.name ?? '') === node;
  return [...directory.groups.values()]
    .filter((one) => !one.forming && !one.isEmpty && !wasEnded(one) && one.voters.some(isHere))
    .map(({ group }) => group);
}

/** Returns the groups that have data and a replica in a region. The backup of that region has each of them. */
export function groupsInRegion(meta: StateReader, region: string): readonly GroupId[] {
  const directory = directoryOf(meta);
  const isHere = (member: MemberId): boolean => directory.nodes.get(member)?.region === region;
  return [...directory.groups.values()]
    .filter(
      ({ forming, isEmpty, voters, learners }) =>
        !forming && !isEmpty && [...voters, ...learners].some(isHere),
    )
    .map(({ group }) => group);
}

/** Returns a node whose region may hold all of these groups, and so may have uploaded them. Prefers the one with `name`. */
export function presumedUploader(
  meta: StateReader,
  groups: readonly GroupId[],
  name: string | undefined,
): NodeDocument | undefined {
  const directory = directoryOf(meta);
  const candidates = [...directory.nodes.values()]
    .filter((node) => node.state !== 'removed' && nodeOf(node.name) === node.name)
    .filter(({ region }) =>
      groups.every((group) => directory.groups.get(group)?.regions?.includes(region) ?? true),
    )
    .sort((left, right) => left.member - right.member);
  return candidates.find((node) => node.name === name) ?? candidates[0];
}

function directoryOf(meta: StateReader): Directory {
  const directory = new Directory();
  directory.refresh(meta);
  return directory;
}
