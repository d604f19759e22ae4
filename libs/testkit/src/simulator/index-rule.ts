import type { QueryRequest, WhereCondition } from '#contracts';
import type { StateStore } from '#replication';
import {
  allFieldIndexes,
  draftNumbers,
  evaluateRead,
  nextExpiryMs,
  readApplied,
  readOwnerships,
  type FieldIndex,
} from '#state-machine';
import { compareFieldRows, type IndexedObject } from '../field-row-check';
import { meetsModel } from '../where-model';
import { SimulationFailure } from './failure';

/** Counters of the index checks, which show that they had something to check. */
export interface IndexSights {
  /** Queries that used an index and were compared. */
  queries: number;
  /** Partly built indexes that were compared. */
  halfBuilt: number;
}

const PAGE = 2;
const MOST_OBJECTS = 1_000;
const decoder = new TextDecoder();

/**
 * Compares the rows of all indexes of a replica's state with its live objects, and the results of queries through
 * complete indexes with those of a full scan. Both must agree at every position.
 */
export function checkIndexes(who: string, store: StateStore, sights: IndexSights): void {
  // Expired objects that are not removed yet are still in the indexes, but not in lists.
  if ((nextExpiryMs(store) ?? Infinity) <= readApplied(store).lastTsMs) return;
  const ownerships = readOwnerships(store);
  // During a move, only a part of the objects and index rows exists.
  const isWhole = (ns: string): boolean => (ownerships.get(ns)?.state ?? 'owned') === 'owned';
  const indexed = [...allFieldIndexes(store)].filter(([ns]) => isWhole(ns));
  const objects = new Map(indexed.map(([ns]) => [ns, liveObjects(store, ns)]));
  // The draft of a fork has index rows, but no name yet.
  const areAllWhole = [...ownerships.keys()].every(isWhole) && draftNumbers(store).length === 0;
  const fault = compareFieldRows(store, objects, { others: areAllWhole ? 'none' : 'any' });
  if (fault !== undefined) throw new SimulationFailure(`indexes on ${who}: ${fault}`);
  for (const [ns, indexes] of indexed) {
    for (const index of indexes) {
      if (index.state === 'building' && index.through.length > 0) sights.halfBuilt++;
      if (index.state !== 'ready') continue;
      for (const condition of conditionsOn(index, objects.get(ns) ?? []))
        checkQuery(`a query on ${who}`, store, { ns, condition, sights }, objects.get(ns) ?? []);
    }
  }
}

/** Returns the objects that a list request returns. */
function liveObjects(store: StateStore, ns: string): readonly IndexedObject[] {
  const outcome = evaluateRead(store, { kind: 'list', ns, limit: MOST_OBJECTS });
  if (outcome.kind !== 'page') throw new SimulationFailure(`the list of ${ns} returned ${outcome.kind}`);
  return outcome.objects.map((json) => JSON.parse(decoder.decode(json)) as IndexedObject);
}

/** Returns conditions for an existing value, for all values from it on, and for a missing value. */
function conditionsOn({ text, path }: FieldIndex, objects: readonly IndexedObject[]): WhereCondition[] {
  const values = objects.map(({ body }) =>
    path.reduce<unknown>((value, step) => (value as Record<string, unknown> | null)?.[step], body),
  );
  const value = values.find((one) => typeof one === 'number' || typeof one === 'string') ?? 0;
  return [
    { text, path, operator: 'eq', value },
    { text, path, operator: 'gte', value },
    { text, path, operator: 'eq', value: 'nowhere' },
  ];
}

function checkQuery(
  what: string,
  store: StateStore,
  options: { readonly ns: string; readonly condition: WhereCondition; readonly sights: IndexSights },
  objects: readonly IndexedObject[],
): void {
  const { ns, condition, sights } = options;
  const query: QueryRequest = { kind: 'query', ns, where: [condition], order: 'id', limit: PAGE };
  const plan = evaluateRead(store, { kind: 'explain', ns, query });
  if (plan.kind === 'plan' && plan.plan.index.startsWith('field ')) sights.queries++;
  const found: string[] = [];
  for (let cursor: string | undefined, isFirst = true; isFirst || cursor !== undefined; isFirst = false) {
    const page = evaluateRead(store, { ...query, ...(cursor !== undefined && { cursor }) });
    if (page.kind !== 'page') throw new SimulationFailure(`${what} of ${ns} returned ${page.kind}`);
    found.push(...page.objects.map((json) => (JSON.parse(decoder.decode(json)) as IndexedObject).id));
    cursor = page.nextCursor;
  }
  const right = objects.filter(({ body }) => meetsModel(body, condition)).map(({ id }) => id);
  if (found.join() === right.join()) return;
  const { text, operator, value } = condition;
  throw new SimulationFailure(
    `${what} of ${ns} for ${text} ${operator} ${JSON.stringify(value)} found ${found.join()} instead of ${right.join()}`,
  );
}
