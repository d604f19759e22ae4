import {
  type ErrorCode,
  type GroupId,
  type NamespacePattern,
  type ReadRequest,
  StateError,
} from '#contracts';
import type { Routing } from '../cluster/routing';
import { nameInHome } from '../group/default-group';
import { StateCorruption, Unreadable } from '../group/state-corruption';
import type { ReadOptions } from '../protocol/reads';
import type { Engine, ListedNamespace, NamespacePage, NamespaceQuery } from './engine';

/** A namespace can move from one group to another between two reads; then the list is read again. */
const MAX_ROUNDS = 5;
/** The errors that concern one group, and not this node or the request. */
const UNAVAILABLE: readonly ErrorCode[] = ['no_leader', 'timeout', 'not_ready'];

type Routes = Pick<Routing, 'groupOf' | 'groupsWith' | 'placedIn' | 'movingAmong' | 'changes' | 'mayServe'>;

/** Reads with the consistency of the client's request, unless another one is given. */
type Read = (request: ReadRequest, consistency?: ReadOptions['consistency']) => ReturnType<Engine['read']>;

/**
 * Lists namespaces of all groups that may serve some here. Each group is read through one of its namespaces.
 *
 * Invariant: a page without `failures` lacks no name, even if a group is unavailable.
 */
export async function listNamespaces(
  query: NamespaceQuery,
  routing: Routes,
  read: Read,
): Promise<NamespacePage> {
  const { patterns, after, limit } = query;
  for (let round = 1; ; round++) {
    const { changes } = routing;
    const leads = [...routing.groupsWith(patterns)];
    const pages = await Promise.all(leads.map(([group, ns]) => pageOf({ group, ns }, query, routing, read)));
    if (routing.changes !== changes && round < MAX_ROUNDS) continue;
    // For a moment during its move, neither group serves a namespace. A read of the namespace itself waits for that.
    const found = joined(pages, limit, routing);
    const names = new Set(found.namespaces.map(({ ns }) => ns));
    const isMissing = (ns: string): boolean =>
      !names.has(ns) && (after === undefined || ns > after) && (found.next === undefined || ns <= found.next);
    const missing = routing.movingAmong(patterns).filter(isMissing);
    if (missing.length === 0) return found;
    const others = await Promise.all(
      missing.map((ns) => {
        const only = { ...query, patterns: [{ text: ns, isPrefix: false }] };
        return pageOf({ group: routing.groupOf(ns), ns }, only, routing, read);
      }),
    );
    return joined([...pages, ...others], limit, routing);
  }
}

/** Reads the page of one group. If the group is unavailable, the page has the names that this node's documents prove. */
async function pageOf(
  { group, ns }: { readonly group: GroupId; readonly ns: string },
  { patterns, after, limit }: NamespaceQuery,
  routing: Routes,
  read: Read,
): Promise<NamespacePage> {
  const find = async (consistency?: ReadOptions['consistency']): Promise<NamespacePage | StateError> => {
    try {
      const { outcome } = await read({ kind: 'namespaces', ns, patterns, after, limit }, consistency);
      if (outcome.kind !== 'namespaces') throw new Error(`expected namespaces, got ${outcome.kind}`);
      return outcome;
    } catch (error) {
      if (error instanceof StateCorruption) return new Unreadable();
      if (error instanceof StateError && UNAVAILABLE.includes(error.code)) return error;
      throw error;
    }
  };
  const page = await find();
  if (!(page instanceof StateError)) return page;
  const names = knownNames(group, patterns, routing).filter((name) => after === undefined || name > after);
  // Only a home group has namespaces without a document.
  const mayHaveOthers = ns === nameInHome(group) && patterns.some(({ isPrefix }) => isPrefix);
  if (names.length === 0 && !mayHaveOthers) return { namespaces: [] };
  const stale = mayHaveOthers ? page : await find({ kind: 'stale' });
  if (stale instanceof StateError) return { namespaces: [], failures: [{ group, names, error: page }] };
  // The replica may lack the first write of a namespace.
  const empty = names.map((name) => ({ ns: name, objects: 0, bytes: 0 }));
  const namespaces = [...empty, ...stale.namespaces].map((one) => ({ ...one, isUnreachable: true as const }));
  return { ...stale, namespaces };
}

function knownNames(
  group: GroupId,
  patterns: readonly NamespacePattern[],
  routing: Routes,
): readonly string[] {
  const exact = patterns.filter(({ isPrefix }) => !isPrefix).map(({ text }) => text);
  const routed = exact.filter((ns) => routing.groupOf(ns) === group && routing.mayServe(ns));
  return [...new Set([...routing.placedIn(group, patterns), ...routed])].sort();
}

/** Merges the pages of the groups. They are complete up to the first name at which one of them ends early. */
function joined(
  pages: readonly NamespacePage[],
  limit: number,
  routing: Pick<Routing, 'mayServe'>,
): NamespacePage {
  const [end] = pages.flatMap(({ next }) => (next === undefined ? [] : [next])).sort();
  const byName = new Map<string, ListedNamespace>();
  for (const { namespaces } of pages) for (const one of namespaces) byName.set(one.ns, one);
  // A namespace that is being pinned to other regions still has its data here.
  const isShown = (ns: string): boolean => (end === undefined || ns <= end) && routing.mayServe(ns);
  const names = [...byName.keys()].filter(isShown).sort();
  const namespaces = names.slice(0, limit).map((ns) => byName.get(ns) as ListedNamespace);
  const next = names.length > limit ? names[limit - 1] : end;
  const failures = pages.flatMap((page) => page.failures ?? []);
  return { namespaces, ...(next !== undefined && { next }), ...(failures.length > 0 && { failures }) };
}
