import { groupId, type GroupId } from '#contracts';

/**
 * The first group of the default placement. A cluster is formed with a fixed number of such groups, its home groups,
 * which have the ids from 1 on.
 */
export const DEFAULT_GROUP = groupId(1);

/** Starts a name that leads to the group with the following id. No namespace has such a name. */
const GROUP_NAME_PREFIX = '#';

export function homeGroupIds(homeGroups: number): readonly GroupId[] {
  return Array.from({ length: homeGroups }, (_, at) => groupId(DEFAULT_GROUP + at));
}

/** Returns the group that serves a namespace until it is moved, unless a pattern gives it another home. */
export function homeOf(ns: string, homeGroups: number): GroupId {
  if (isGroupName(ns)) return Number(ns.slice(1)) as GroupId;
  if (homeGroups === 1) return DEFAULT_GROUP;
  return (DEFAULT_GROUP + (hashOf(ns) % homeGroups)) as GroupId;
}

/** Returns a name for requests that concern a home group as a whole. */
export const nameInHome = (group: GroupId): string => `${GROUP_NAME_PREFIX}${group}`;

export const isGroupName = (name: string): boolean => name.startsWith(GROUP_NAME_PREFIX);

/** FNV-1a, folded because its lowest bits are weak. Stored data depends on this function: see FORMAT.md. */
export function hashOf(ns: string): number {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < ns.length; at++) hash = Math.imul(hash ^ ns.charCodeAt(at), 0x0100_0193);
  return (hash ^ (hash >>> 16)) >>> 0;
}
