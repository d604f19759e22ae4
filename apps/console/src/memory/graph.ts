// Reads the knowledge graph that the MCP server stores; docs/reference/mcp.md has the format.
import type { Client, Page, StoredObject } from '#client';
import { firstPage } from '../api/reads';
import { clipped, member } from '../values/json';
import { ENTITIES, RELATIONS } from './ids';

const ROWS = 50;
const NAME_CHARACTERS = 200;

interface Entity {
  readonly name: string;
  readonly entityType: string;
  readonly observations: readonly string[];
}

/** One end of a relation. The entity with this id may not exist. */
export interface End {
  readonly name: string;
  readonly id: string;
}

interface Relation {
  readonly from: End;
  readonly relationType: string;
  readonly to: End;
}

/** Other programs can store anything under these ids, so a missing name is empty. */
function nameIn({ body }: StoredObject, field: string): string {
  const name = member(body, field);
  return typeof name === 'string' ? clipped(name, NAME_CHARACTERS) : '';
}

export function entityOf(object: StoredObject): Entity {
  const observations = member(object.body, 'observations');
  return {
    name: nameIn(object, 'name').trim() || object.id,
    entityType: nameIn(object, 'entityType'),
    observations: Array.isArray(observations) ? observations.filter((one) => typeof one === 'string') : [],
  };
}

export function relationOf(object: StoredObject): Relation {
  const end = (field: 'from' | 'to'): End => {
    const id = ENTITIES + (object.tags[field] ?? '');
    return { name: nameIn(object, field).trim() || id, id };
  };
  return { from: end('from'), relationType: nameIn(object, 'relationType'), to: end('to') };
}

interface Paging {
  readonly cursor: string | undefined;
  readonly signal: AbortSignal;
}

/** Returns a page of entities or relations. With words, it has the best matches, and no next page. */
export async function findInGraph(
  client: Client,
  { ns, prefix, words }: { ns: string; prefix: string; words: string | undefined },
  { cursor, signal }: Paging,
): Promise<Page<StoredObject>> {
  if (!words) return firstPage(client.query(ns, { prefix }, { pageSize: ROWS, cursor, signal }));
  const hits = await client.search(ns, { text: words, filter: { prefix }, limit: ROWS }, { signal });
  return { items: hits.map(({ object }) => object), nextCursor: undefined };
}

/** Returns a page of the relations that start or end at an entity. */
export function relationsAt(
  client: Client,
  { ns, id, end }: { ns: string; id: string; end: 'from' | 'to' },
  paging: Paging,
): Promise<Page<StoredObject>> {
  const query = { prefix: RELATIONS, tags: { [end]: id.slice(ENTITIES.length) } };
  return firstPage(client.query(ns, query, { pageSize: ROWS, ...paging }));
}
