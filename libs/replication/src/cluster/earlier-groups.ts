import { type GivenUp, type GroupId, logIndex } from '#contracts';
import type { Directory } from './directory';
import type { NamespaceDocument, Scrubbing } from './documents';
import { hasEnded, wasRetired } from './groups-in-use';

// A group that a namespace has left keeps its bytes in old files, the log, snapshots and backups. These are restore
// points of other namespaces, too, so they are only rewritten on the nodes and at the time that require it.

type Documents = Pick<Directory, 'groups' | 'nodes' | 'namespaces' | 'homeGroups'>;

/** Maximum number of lost restore points that a document or a receipt lists. */
const MOST_GIVEN_UP = 32;

/** Returns the earlier groups of a namespace that still have nodes, or may have backups. */
export function earlierGroups({ visited }: NamespaceDocument, documents: Documents): readonly GroupId[] {
  return visited.filter((group) => {
    const document = documents.groups.get(group);
    return document !== undefined && (wasRetired(document) || !hasEnded(document, documents));
  });
}

/**
 * Adds the scrubbing of all earlier groups that may have bytes outside of the namespace's pin. An inherited pin doesn't
 * count: any client can cause it, and the copy of a fork is only written after its target has moved.
 */
export function withScrubbing<Document extends NamespaceDocument>(
  document: Document,
  documents: Documents,
): Document {
  const { settings, erasing, scrubbing, movingTo, patternPin } = document;
  const pin = settings.inheritedFrom === undefined ? pinOf(document) : patternPin;
  if (pin === undefined || movingTo !== undefined) return document;
  const everywhere = [...documents.nodes.values()].flatMap(({ state, region }) =>
    state === 'removed' ? [] : [region],
  );
  const due = earlierGroups(document, documents).filter(
    (group) =>
      !erasing.includes(group) &&
      !scrubbing.some((one) => one.group === group && one.keepsBackups !== true) &&
      (regionsWithBytes(document, group, documents) ?? everywhere).some((region) => !pin.includes(region)),
  );
  return { ...document, scrubbing: [...scrubbing, ...due.map((group) => ({ group, index: logIndex(0) }))] };
}

/** Whether the nodes of a region take part in a scrubbing. An erasure concerns all, a pin those outside of it. */
export function isScrubbedIn(
  region: string,
  document: NamespaceDocument,
  { keepsBackups }: Scrubbing,
): boolean {
  return keepsBackups === true || pinOf(document)?.includes(region) === false;
}

/** Identifies a scrubbing in the status of a node. */
export function scrubbingKey(ns: string, { group, index, keepsBackups }: Scrubbing): string {
  return `${group} ${index} ${keepsBackups === true ? 'erasure' : 'pin'} ${ns}`;
}

/** Records that only nodes inside the namespace's pin still have bytes from a group. */
export function confinedToPin<Document extends NamespaceDocument>(
  document: Document,
  group: GroupId,
  documents: Documents,
): Document {
  const pin = pinOf(document);
  const visited = withGroup(document, group);
  if (pin === undefined) return visited;
  const regions = (regionsWithBytes(document, group, documents) ?? pin).filter((region) =>
    pin.includes(region),
  );
  if (regions.length === 0) return withoutGroup(document, group);
  return { ...visited, confined: { ...document.confined, [group]: regions } };
}

/** Records that all nodes of a group may have bytes of the namespace. */
export function withGroup<Document extends NamespaceDocument>(document: Document, group: GroupId): Document {
  const others = withoutGroup(document, group);
  return { ...others, visited: [...others.visited, group] };
}

export function withoutGroup<Document extends NamespaceDocument>(
  document: Document,
  group: GroupId,
): Document {
  const confined = Object.entries(document.confined ?? {}).filter(([one]) => Number(one) !== group);
  return {
    ...document,
    visited: document.visited.filter((one) => one !== group),
    confined: confined.length === 0 ? undefined : Object.fromEntries(confined),
  };
}

/** Joins the reports of several nodes, which mostly lose the same restore points. Keeps the newest. */
export function joinGivenUp(all: readonly GivenUp[]): readonly GivenUp[] {
  const distinct = new Map(all.map((one) => [JSON.stringify(one), one]));
  return [...distinct.values()].slice(-MOST_GIVEN_UP);
}

function pinOf({ settings, patternPin }: NamespaceDocument): readonly string[] | undefined {
  return settings.regions ?? patternPin;
}

/** Returns `undefined` for any region. */
function regionsWithBytes(
  { confined }: NamespaceDocument,
  group: GroupId,
  { groups }: Documents,
): readonly string[] | undefined {
  return confined?.[group] ?? groups.get(group)?.regions;
}
