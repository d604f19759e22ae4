// Finds the changes that a merge applies. Only these have to be in the fork's history: compaction may have removed
// expiries, changes of streams, and objects that the fork created and deleted again.
import { decodeUtf8, encodeUtf8 } from '#codec';
import type { DifferencesRequest, Lifetime, NamespaceOrigin, ReadOutcome } from '#contracts';
import { ChangeKind } from '../store/format';
import { readNamespace } from '../rows/namespaces';
import { type Comparison, pageOfDifferences } from './difference-pages';
import { refuseCompacted } from '../history/moments';
import { fieldsOf, NO_OBJECT } from '../history/object-content';
import { oldestVersion, versionAt } from '../history/read-history';
import type { StateReader } from '../store/state-reader';
import { readOrigin } from '../rows/fork-rows';

/** Maximum lifetimes in the row of an origin. */
const STORED_LIFETIMES = 32;
const UNCHANGED: Comparison = [NO_OBJECT, NO_OBJECT];

/** Like a diff, but without expiries. If compaction has removed an object's version at `fromSeq`, only its id is left. */
export function readUnmerged(reader: StateReader, request: DifferencesRequest): ReadOutcome {
  const { fromSeq, toSeq } = request;
  const namespace = readNamespace(reader, request.ns);
  if (!namespace) return { kind: 'page', objects: [] };
  const { number: ns, compactedThrough } = namespace;
  const deleted = readOrigin(reader, ns)?.deleted;
  const mayLackDeletion = deleted?.some(([created, ended]) => created <= fromSeq && fromSeq < ended) ?? true;
  const refused = refuseCompacted(reader, request.ns, mayLackDeletion ? fromSeq : toSeq);
  if (refused) return refused;
  return pageOfDifferences(reader, namespace, request, (id) => {
    const last = versionAt(reader, ns, id, toSeq);
    if (!last || last.seq <= fromSeq || last.row.kind === ChangeKind.expired) return UNCHANGED;
    const after = last.row.isPut ? last.row.json : NO_OBJECT;
    const base = versionAt(reader, ns, id, fromSeq)?.row;
    if (base) return [base.isPut ? base.json : NO_OBJECT, after];
    const oldest = fromSeq < compactedThrough ? oldestVersion(reader, ns, id) : undefined;
    if (!oldest || oldest.seq > compactedThrough) return [NO_OBJECT, after];
    const isScratch = !last.row.isPut && oldest.row.isPut && oldest.row.createdSeq > fromSeq;
    return isScratch ? UNCHANGED : [encodeUtf8(JSON.stringify({ id: decodeUtf8(id) })), after];
  });
}

/** Whether {@link readUnmerged} returned only the id of a version. */
export function isCompactedVersion(json: Uint8Array): boolean {
  return json.length > 0 && fieldsOf(json).size === 1;
}

/**
 * Adds the lifetimes of objects whose deletion is being compacted. Beyond the limit, the closest ones are joined: a merge
 * may then be refused without need, but it never misses a deletion.
 */
export function withDeleted(origin: NamespaceOrigin, added: readonly Lifetime[]): NamespaceOrigin {
  const all = [...(origin.deleted ?? []), ...added].sort((left, right) => left[0] - right[0]);
  const apart = joined(all, 0);
  const gaps = apart.slice(1).map(([created], at) => created - (apart[at] as Lifetime)[1]);
  const widestJoined = gaps.sort((left, right) => right - left)[STORED_LIFETIMES - 1] ?? 0;
  return { ...origin, deleted: joined(apart, widestJoined) };
}

function joined(ordered: readonly Lifetime[], maxGap: number): Lifetime[] {
  const result: [created: number, ended: number][] = [];
  for (const [created, ended] of ordered) {
    const last = result.at(-1);
    if (last && created - last[1] <= maxGap) last[1] = Math.max(last[1], ended);
    else result.push([created, ended]);
  }
  return result;
}
