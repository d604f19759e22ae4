import type { NamespacePattern, NamespaceTotals, ReadRequest } from '#contracts';
import type { Engine, NamespacePage, NamespaceQuery } from './engine';
import type { Routing } from '../cluster/routing';

/** A namespace can move from one group to another between two reads; then the list is read again. */
const MAX_ROUNDS = 5;

type Routes = Pick<Routing, 'groupsWith' | 'movingAmong' | 'changes' | 'mayServe'>;

/** Lists namespaces of all groups that may serve some here. Each group is read through one of its namespaces. */
export async function listNamespaces(
  { patterns, after, limit }: NamespaceQuery,
  routing: Routes,
  read: (request: ReadRequest) => ReturnType<Engine['read']>,
): Promise<NamespacePage> {
  const find = async (ns: string, names: readonly NamespacePattern[]): Promise<NamespacePage> => {
    const { outcome } = await read({ kind: 'namespaces', ns, patterns: names, after, limit });
    if (outcome.kind !== 'namespaces') throw new Error(`expected namespaces, got ${outcome.kind}`);
    return outcome;
  };
  for (let round = 1; ; round++) {
    const { changes } = routing;
    const leads = [...routing.groupsWith(patterns).values()];
    const pages = await Promise.all(leads.map((ns) => find(ns, patterns)));
    if (routing.changes !== changes && round < MAX_ROUNDS) continue;
    // For a moment during its move, neither group serves a namespace. A read of the namespace itself waits for that.
    const found = joined(pages, limit, routing);
    const names = new Set(found.namespaces.map(({ ns }) => ns));
    const isMissing = (ns: string): boolean =>
      !names.has(ns) && (after === undefined || ns > after) && (found.next === undefined || ns <= found.next);
    const missing = routing.movingAmong(patterns).filter(isMissing);
    if (missing.length === 0) return found;
    const others = await Promise.all(missing.map((ns) => find(ns, [{ text: ns, isPrefix: false }])));
    return joined([...pages, ...others], limit, routing);
  }
}

/** Merges the pages of the groups. They are complete up to the first name at which one of them ends early. */
function joined(
  pages: readonly NamespacePage[],
  limit: number,
  routing: Pick<Routing, 'mayServe'>,
): NamespacePage {
  const [end] = pages.flatMap(({ next }) => (next === undefined ? [] : [next])).sort();
  const byName = new Map<string, NamespaceTotals>();
  for (const { namespaces } of pages) for (const one of namespaces) byName.set(one.ns, one);
  // A namespace that is being pinned to other regions still has its data here.
  const isShown = (ns: string): boolean => (end === undefined || ns <= end) && routing.mayServe(ns);
  const names = [...byName.keys()].filter(isShown).sort();
  const namespaces = names.slice(0, limit).map((ns) => byName.get(ns) as NamespaceTotals);
  const next = names.length > limit ? names[limit - 1] : end;
  return { namespaces, ...(next === undefined ? {} : { next }) };
}
