import { type GivenUp, type GroupId, logIndex } from '#contracts';
import { patternOf } from '../group/prefix-map';
import type { Directory } from './directory';
import type { NamespaceDocument, NamespaceSettings, Purge } from './documents';
import { isWithin } from './effective-settings';
import { hasEnded, wasRetired } from './groups-in-use';

// A group that a namespace has left keeps its bytes in old files, the log, snapshots and backups. These are restore
// points of other namespaces, too, so they are only rewritten on the nodes and at the time that require it.

type Documents = Pick<Directory, 'groups' | 'nodes' | 'namespaces' | 'homeGroups' | 'patterns'>;

/** The past of a namespace, or of all names with the prefix `ns`. */
type Past = Pick<NamespaceDocument, 'ns' | 'visited' | 'confined'>;

export interface NamedPurge extends Purge {
  /** A namespace or a pattern, and its own settings. */
  readonly ns: string;
  readonly settings: NamespaceSettings;
  readonly key: string;
}

/** Maximum number of lost restore points that a document or a receipt lists. */
const MOST_GIVEN_UP = 32;

/** Returns the earlier groups of a namespace that may have its bytes, on their nodes or in backups. */
export function earlierGroups(past: Past, documents: Documents): readonly GroupId[] {
  return past.visited.filter((group) => {
    const document = documents.groups.get(group);
    if (document === undefined || regionsWithBytes(past, group, documents)?.length === 0) return false;
    return wasRetired(document) || !hasEnded(document, documents);
  });
}

/** Returns the earlier groups that may have bytes outside of a pin. */
export function groupsOutside(pin: readonly string[], past: Past, documents: Documents): readonly GroupId[] {
  const everywhere = [...documents.nodes.values()].flatMap(({ state, region }) =>
    state === 'removed' ? [] : [region],
  );
  return earlierGroups(past, documents).filter(
    (group) => !isWithin(regionsWithBytes(past, group, documents) ?? everywhere, pin),
  );
}

/**
 * Adds the former homes of a namespace's patterns that may have bytes outside of `pin`; an erasure passes no regions. It has
 * left them without a move if it was empty then. Their leaders check whether they have forgotten the name. A retired group
 * has no leader, and counts as visited.
 */
export function withFormerHomes<Document extends NamespaceDocument>(
  document: Document,
  documents: Documents,
  pin: readonly string[] | undefined = ownPin(document),
): Document {
  const { ns, group, movingTo, erasing, visited } = document;
  if (pin === undefined) return document;
  const known = [group, movingTo, ...erasing, ...visited];
  const homes = new Set(documents.patterns.enclosing(ns).flatMap(({ formerHomes = [] }) => formerHomes));
  const due = groupsOutside(pin, { ns, visited: [...homes] }, documents).filter(
    (home) => !known.includes(home),
  );
  const retired = due.filter((home) => wasRetired(documents.groups.get(home)));
  return {
    ...document,
    erasing: [...erasing, ...due.filter((home) => !retired.includes(home))],
    visited: [...visited, ...retired],
    cleared: retired.length === 0 ? document.cleared : undefined,
  };
}

/** Adds the purge of all earlier groups that may have bytes outside of the namespace's own pin. */
export function withPurge<Document extends NamespaceDocument>(
  document: Document,
  documents: Documents,
): Document {
  const { erasing, purging, movingTo } = document;
  const pin = ownPin(document);
  if (pin === undefined || movingTo !== undefined) return document;
  const due = groupsOutside(pin, document, documents).filter(
    (group) =>
      !erasing.includes(group) && !purging.some((one) => one.group === group && one.keepsBackups !== true),
  );
  return { ...document, purging: [...purging, ...due.map((group) => ({ group, index: logIndex(0) }))] };
}

/** Returns the purges whose entries are chosen. Those of a pattern begin together, so that one base serves all. */
export function begunPurges(directory: Pick<Directory, 'unsettled' | 'patterns'>): readonly NamedPurge[] {
  const isChosen = ({ index }: Purge): boolean => index > 0;
  const patterns = directory.patterns
    .purging()
    .map(({ prefix, settings, purging = [] }) => ({ ns: patternOf(prefix), settings, purging }))
    .filter(({ purging }) => purging.every(isChosen));
  return [...directory.unsettled(), ...patterns].flatMap(({ ns, settings, purging }) =>
    purging.filter(isChosen).map((chosen) => ({ ns, settings, key: purgeKey(ns, chosen), ...chosen })),
  );
}

/** Whether the nodes of a region take part in a purge. An erasure concerns all, a pin those outside of it. */
export function isPurgedIn(
  region: string,
  { settings }: Pick<NamespaceDocument, 'settings'>,
  { keepsBackups }: Purge,
): boolean {
  return keepsBackups === true || settings.regions?.includes(region) === false;
}

/** Identifies a purge in the status of a node. */
export function purgeKey(ns: string, { group, index, keepsBackups }: Purge): string {
  return `${group} ${index} ${keepsBackups === true ? 'erasure' : 'pin'} ${ns}`;
}

/** Records that only nodes inside the namespace's pin still have bytes from a group. */
export function confinedToPin<Document extends NamespaceDocument>(
  document: Document,
  group: GroupId,
  documents: Documents,
): Document {
  const pin = document.settings.regions;
  const visited = withGroup(document, group);
  if (pin === undefined) return visited;
  const regions = intersection(pin, regionsWithBytes(document, group, documents));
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

/** Returns the regions of `left` that `right` has too. `undefined` stands for all. */
export function intersection(
  left: readonly string[],
  right: readonly string[] | undefined,
): readonly string[] {
  return left.filter((region) => right?.includes(region) ?? true);
}

/** An inherited pin doesn't count: any client can cause it, and the copy of a fork is only written after its target has moved. */
function ownPin({ settings }: NamespaceDocument): readonly string[] | undefined {
  return settings.inheritedFrom === undefined ? settings.regions : undefined;
}

/** Returns `undefined` for any region. */
export function regionsWithBytes(
  past: Omit<Past, 'visited'>,
  group: GroupId,
  { groups, patterns }: Documents,
): readonly string[] | undefined {
  let regions = groups.get(group)?.regions;
  for (const { confined } of [past, ...patterns.enclosing(past.ns)]) {
    const remaining = confined?.[group];
    if (remaining !== undefined) regions = intersection(remaining, regions);
  }
  return regions;
}
