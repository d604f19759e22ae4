import { META_GROUP, type GroupId } from '#contracts';
import type { Directory } from './directory';

/** This node's region may not hold its data: the node must neither serve nor keep it. */
export class RegionChanged extends Error {
  constructor(
    readonly region: string,
    readonly group: GroupId,
    readonly allowed: readonly string[],
  ) {
    super(
      `REGION=${region}, but this node holds replicas that are pinned to ${allowed.join(', ')} (group ${group}); start it with its old REGION. To move it, then remove it from the cluster, and let it join with a new folder.`,
    );
    this.name = 'RegionChanged';
  }
}

/**
 * Throws {@link RegionChanged} if a group that this node holds is not allowed in its region. The group's document may
 * still be in the part of the log that has to be replayed: then the group is checked again later.
 */
export function refuseOutsideRegions(
  region: string,
  held: Iterable<GroupId>,
  directory: Pick<Directory, 'groups'>,
): void {
  for (const group of held) {
    const allowed = directory.groups.get(group)?.regions;
    if (group === META_GROUP || allowed === undefined || allowed.includes(region)) continue;
    throw new RegionChanged(region, group, allowed);
  }
}
