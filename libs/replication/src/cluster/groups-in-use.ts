import { META_GROUP, type GroupId } from '#contracts';
import type { Directory } from './directory';
import type { GroupDocument } from './documents';
import { allowedNodes } from './placement';

type Documents = Pick<Directory, 'nodes' | 'namespaces'> &
  Partial<Pick<Directory, 'homeGroups' | 'patterns' | 'documentCounts' | 'unsettled'>>;

/** Whether a group serves a namespace, or one is moving to it: losing the group would then lose data. */
export function isServing(
  group: GroupId,
  { namespaces, documentCounts, patterns, homeGroups = 1 }: Omit<Documents, 'nodes'>,
): boolean {
  if (group === META_GROUP || group <= homeGroups || patterns?.uses(group)) return true;
  if (documentCounts !== undefined) return documentCounts.has(group);
  for (const one of namespaces.values()) if (one.group === group || one.movingTo === group) return true;
  return false;
}

/** Whether a group serves no namespace, and may have rows of a move that is under way or was cancelled. */
export function isOnlyTarget(group: GroupId, directory: Directory): boolean {
  if (group === META_GROUP || directory.isHome(group) || directory.patterns.uses(group)) return false;
  const unsettled = [...directory.unsettled()];
  const arriving = unsettled.filter(({ movingTo }) => movingTo === group).length;
  if ((directory.documentCounts.get(group) ?? 0) > arriving) return false;
  return arriving > 0 || unsettled.some(({ erasing }) => erasing.includes(group));
}

/** Whether a group still has to erase rows or bytes of a namespace that has left it. */
function hasLeftovers(group: GroupId, documents: Omit<Documents, 'nodes'>): boolean {
  for (const { erasing, purging } of documents.unsettled?.() ?? documents.namespaces.values()) {
    if (erasing.includes(group) || purging.some((one) => one.group === group)) return true;
  }
  const patterns = documents.patterns?.purging() ?? [];
  return patterns.some(({ purging }) => purging?.some((due) => due.group === group));
}

/** Whether a group neither serves a namespace nor has to erase one. */
export function isUnused(group: GroupId, documents: Omit<Documents, 'nodes'>): boolean {
  return !isServing(group, documents) && !hasLeftovers(group, documents);
}

/** Whether namespaces may enter a group now. One that is marked as empty could end at any moment. */
export function acceptsNamespaces(document: GroupDocument | undefined): boolean {
  return document !== undefined && !document.forming && !document.isEmpty;
}

/** Whether a group was ended because it was empty. Unlike with a lost group, backups still have its past. */
export function wasRetired(document: GroupDocument | undefined): boolean {
  return document?.isEmpty === true && wasEnded(document);
}

/**
 * Whether a planned group can never start: too many of its initial members were removed for a majority. Such a group is
 * empty, because namespaces only move to a group that has started.
 */
export function cannotBegin(
  { forming, founders }: Pick<GroupDocument, 'forming' | 'founders'>,
  nodes: Documents['nodes'],
): boolean {
  const left = founders.filter((member) => nodes.get(member)?.state !== 'removed');
  return forming && left.length * 2 <= founders.length;
}

/** The members of a group that was ended while no namespace used it. */
export const ENDED = { founders: [], voters: [], learners: [] } as const;

/** Whether a group was ended like that, or given up with a lost node. No namespace is placed there again. */
export function wasEnded({ founders }: Pick<GroupDocument, 'founders'>): boolean {
  return founders.length === 0;
}

/** Such a group never responds again, so work that spans all groups leaves it out. */
export function isGivenUp(group: GroupId, { groups }: Pick<Directory, 'groups'>): boolean {
  const document = groups.get(group);
  return document !== undefined && wasEnded(document);
}

/** Whether a group can't erase anything any more: most of its voters were removed, or it was ended. */
export function cannotErase(group: GroupId, directory: Directory): boolean {
  const document = directory.groups.get(group);
  if (document === undefined) return false;
  return wasEnded(document) || hasLostQuorum(document, directory.nodes);
}

/** Whether so many voters of a group were removed that it can never commit again. */
export function hasLostQuorum(
  group: Pick<GroupDocument, 'voters' | 'forming' | 'founders'>,
  nodes: Documents['nodes'],
): boolean {
  const left = group.voters.filter((member) => nodes.get(member)?.state !== 'removed');
  return left.length * 2 <= group.voters.length || cannotBegin(group, nodes);
}

/**
 * Whether no namespace needs a group that was ended or has lost its quorum. Its replicas can be deleted, with everything
 * that it still had to erase.
 */
export function isAbandoned(
  group: Pick<GroupDocument, 'group' | 'voters' | 'forming' | 'founders'>,
  documents: Documents,
): boolean {
  return !isServing(group.group, documents) && (wasEnded(group) || hasLostQuorum(group, documents.nodes));
}

/**
 * Whether a group has ended: no namespace needs it, and either it has lost its quorum, or no remaining node may hold it
 * and it has erased everything. No node works for it any more, and the next namespace with the same placement gets a
 * new group.
 */
export function hasEnded(
  group: Pick<GroupDocument, 'group' | 'regions' | 'voters' | 'forming' | 'founders'>,
  documents: Documents,
): boolean {
  if (isServing(group.group, documents)) return false;
  if (isAbandoned(group, documents)) return true;
  return allowedNodes(group, documents.nodes.values()).length === 0 && !hasLeftovers(group.group, documents);
}
