import { META_GROUP, type GroupId } from '#contracts';
import { DEFAULT_GROUP } from '../group/default-group';
import { OWN_RETENTION_LEVEL } from '../protocol/levels';
import type { Directory, Versioned } from './directory';
import { type GroupDocument, type NamespaceSettings, NO_SETTINGS } from './documents';
import { cannotBegin, hasEnded, wasEnded } from './groups-in-use';

/** Determines the groups that may serve a namespace. The retention only counts below {@link OWN_RETENTION_LEVEL}. */
export type Placement = Pick<GroupDocument, 'regions' | 'replicas' | 'readReplicas' | 'retention'>;

/** Returns the placement that settings ask for. Missing settings are taken from the default placement. */
export function placementOf(
  settings: NamespaceSettings,
  defaults: Pick<GroupDocument, 'replicas'>,
): Placement {
  const { regions, replicas, readReplicas, retention } = settings;
  return {
    regions: regions && [...regions].sort(),
    replicas: replicas ?? defaults.replicas,
    readReplicas: Object.fromEntries(Object.entries(readReplicas).sort()),
    retention,
  };
}

/** Returns the groups of a placement, except those that can't start or have ended. */
export function groupsOfPlacement(
  placement: Placement,
  directory: Pick<Directory, 'groups' | 'nodes' | 'namespaces' | 'commandLevel'>,
): readonly Versioned<GroupDocument>[] {
  return [...directory.groups.values()].filter((group) => {
    if (group.group === META_GROUP || !isSamePlacement(group, placement, directory.commandLevel))
      return false;
    return !cannotBegin(group, directory.nodes) && !wasEnded(group) && !hasEnded(group, directory);
  });
}

/** Whether settings ask for the placement that a group has. */
export function isPlacedBy(
  settings: NamespaceSettings | undefined,
  group: GroupId,
  { groups, commandLevel }: Pick<Directory, 'groups' | 'commandLevel'>,
): boolean {
  const defaults = groups.get(DEFAULT_GROUP);
  return isSamePlacement(
    groups.get(group),
    defaults && placementOf(settings ?? NO_SETTINGS, defaults),
    commandLevel,
  );
}

export function setsPlacement({ regions, replicas, readReplicas }: NamespaceSettings): boolean {
  return regions !== undefined || replicas !== undefined || Object.keys(readReplicas).length > 0;
}

function isSamePlacement(one: Placement | undefined, other: Placement | undefined, level: number): boolean {
  return one !== undefined && other !== undefined && keyOf(one, level) === keyOf(other, level);
}

export function nextGroup(groups: Directory['groups']): GroupId {
  return (Math.max(DEFAULT_GROUP, ...groups.keys()) + 1) as GroupId;
}

function keyOf({ regions, replicas, readReplicas, retention }: Placement, level: number): string {
  const { seconds, commits } = level < OWN_RETENTION_LEVEL ? retention : NO_SETTINGS.retention;
  return JSON.stringify([
    regions ?? null,
    replicas,
    Object.entries(readReplicas).sort(),
    seconds ?? null,
    commits ?? null,
  ]);
}
