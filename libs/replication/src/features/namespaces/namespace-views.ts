import type { GroupId } from '#contracts';
import type { Directory } from '../../cluster/directory';
import type { NamespaceDocument, PatternDocument } from '../../cluster/documents';
import { groupsOutside } from '../../cluster/earlier-groups';
import { isPlacedBy } from '../../cluster/namespace-placement';
import { overlaps } from '../../cluster/patterns';
import { DEFAULT_GROUP, homeGroupIds } from '../../group/default-group';
import { patternOf } from '../../group/prefix-map';
import type { NamespaceView } from './namespace-operations';

export function namespaceView(document: NamespaceDocument, directory: Directory): NamespaceView {
  const { ns, settings, dropped, group, movingTo, erasing, purging } = document;
  const enclosing = directory.patterns.settingsOf(ns);
  const effective = dropped ? enclosing : directory.settingsOf(ns);
  const awaitsMove = enclosing !== undefined && !isPlacedBy(effective, group, directory);
  const awaitsPattern = directory.patterns
    .enclosing(ns)
    .some((pattern) => mayPurge(pattern, document, directory));
  return {
    ns,
    settings,
    enclosing,
    effective,
    group,
    movingTo,
    isMoving: movingTo !== undefined || awaitsMove,
    isErasing: erasing.length + purging.length > 0 || awaitsPattern,
    givenUp: document.givenUp,
    replicas: replicasOf(movingTo ?? group, directory),
  };
}

/** Moves within a placement and the erasures of clients don't count: the data obeys the pattern during both. */
export function patternView(
  { prefix, settings, change, givenUp }: PatternDocument,
  directory: Directory,
): NamespaceView {
  const { patterns } = directory;
  const homes = patterns.homesOf(prefix) ?? homeGroupIds(directory.homeGroups);
  const [group = DEFAULT_GROUP] = homes;
  const unsettled = [...directory.unsettled()].filter(({ ns }) => ns.startsWith(prefix));
  const isMisplaced = (ns: string, holder: GroupId): boolean =>
    !isPlacedBy(directory.settingsOf(ns), holder, directory);
  const hasMisplacedCopies = ({ ns, erasing, purging }: NamespaceDocument): boolean =>
    erasing.some((left) => isMisplaced(ns, left)) || purging.some(({ keepsBackups }) => !keepsBackups);
  const purges = patterns
    .purging()
    .flatMap((other) => (overlaps(other.prefix, prefix) ? (other.purging ?? []) : []));
  return {
    ns: patternOf(prefix),
    settings,
    enclosing: patterns.settingsAbove(prefix),
    effective: patterns.settingsOf(prefix),
    group,
    homes,
    movingTo: change?.to[0],
    isMoving:
      patterns.pending().some((pending) => overlaps(pending.prefix, prefix)) ||
      purges.some(({ index }) => index === 0) ||
      unsettled.some((document) => isMisplaced(document.ns, document.group)),
    isErasing: purges.length > 0 || unsettled.some(hasMisplacedCopies),
    givenUp,
    replicas: replicasOf(change?.to[0] ?? group, directory),
  };
}

/** Whether a pattern still has to erase bytes that one of its namespaces has left outside the pin. */
function mayPurge(
  { settings: { regions }, isPending, purging = [] }: PatternDocument,
  document: NamespaceDocument,
  directory: Directory,
): boolean {
  const isSettled = !isPending && purging.length === 0;
  return !isSettled && regions !== undefined && groupsOutside(regions, document, directory).length > 0;
}

function replicasOf(group: GroupId, { groups }: Directory): NamespaceView['replicas'] {
  const document = groups.get(group);
  return { placed: document?.voters.length ?? 0, wanted: document?.replicas ?? 0 };
}
