import { z } from 'zod';
import type { Filter } from '#client';
import { type Call, messageOf } from '../call';
import { withDeadline } from '../deadline';
import { MCP_LIMITS } from '../limits';
import { beginningOf, FRAME_BYTES, jsonBytes } from '../results';
import {
  ENTITIES,
  ENTITY,
  type Entity,
  entityId,
  getObjects,
  type GraphObject,
  inGroups,
  keyOf,
  RELATION,
  type Relation,
  relationFilters,
  RELATIONS,
  scan,
} from './layout';

export const GRAPH = z.object({
  entities: z.array(ENTITY),
  relations: z.array(RELATION),
  next_cursor: z.string().optional().describe('Present if the result is incomplete'),
});
export type Graph = z.infer<typeof GRAPH>;

export async function readGraph(call: Call, cursor?: string): Promise<Graph> {
  const page = new GraphPage(call, cursor);
  for await (const object of page.remaining(0, { prefix: ENTITIES })) {
    const { entity } = object;
    if (entity) page.addEntity(object, entity);
  }
  return page.finish([{ prefix: RELATIONS }], () => true);
}

/**
 * Finds the entities that contain a substring, and then the best matches of a ranked search. No index supports
 * substrings, so each page reads all entities.
 */
export async function searchNodes(call: Call, query: string, cursor?: string): Promise<Graph> {
  const selection = new Selection(new GraphPage(call, cursor));
  const wanted = query.toLowerCase();
  const matches = ({ name, entityType, observations }: Entity): boolean =>
    [name, entityType, ...observations].some((text) => text.toLowerCase().includes(wanted));
  const best = query.trim() === '' ? [] : await bestEntityIds(call, query);
  for await (const object of scan(call, { prefix: ENTITIES })) {
    const rank = best.indexOf(object.id) + 1;
    if (object.entity && matches(object.entity)) selection.add(object);
    else if (rank > 0) selection.add(object, rank);
    if (selection.page.isFull) break;
  }
  return selection.finish([{ prefix: RELATIONS }]);
}

/** Returns no ids if the search fails, because substrings can be found without its index. */
async function bestEntityIds(call: Call, text: string): Promise<readonly string[]> {
  const { rankedEntities: limit, rankingSeconds } = MCP_LIMITS;
  const deadline = { ms: rankingSeconds * 1_000, message: `it took more than ${rankingSeconds} s` };
  const query = { text, filter: { prefix: ENTITIES }, fields: [], limit };
  try {
    const hits = await withDeadline(call.signal, deadline, (signal) => call.search(query, signal));
    return hits.map(({ object }) => object.id);
  } catch (error) {
    call.warning = `Only exact substrings were found, because the ranked search failed: ${messageOf(error)}`;
    return [];
  }
}

export async function openNodes(call: Call, names: readonly string[], cursor?: string): Promise<Graph> {
  const selection = new Selection(new GraphPage(call, cursor));
  await inGroups([...new Set(names.map(entityId))].sort(), async (ids) => {
    if (selection.page.isFull) return;
    for (const object of await getObjects(call, ids)) if (object) selection.add(object);
  });
  return selection.finish(relationFilters(names));
}

/** Some entities, including those of earlier pages, and the relations that start or end at them. */
class Selection {
  private readonly keys = new Set<string>();

  constructor(readonly page: GraphPage) {}

  add(object: GraphObject, rank = 0): void {
    const { entity } = object;
    if (!entity) return;
    if (this.keys.add(keyOf(entity.name)).size > MCP_LIMITS.selectedEntities)
      throw new Error(
        `More than ${MCP_LIMITS.selectedEntities} entities match. Select fewer, or use read_graph.`,
      );
    this.page.addEntity(object, entity, rank);
  }

  finish(filters: readonly Filter[]): Promise<Graph> {
    return this.page.finish(this.keys.size === 0 ? [] : filters, ({ from, to }, { tags }) => {
      // A relation can match the filters of both its ends. It counts for the first end that is selected.
      const end = this.keys.has(keyOf(from)) ? 'from' : this.keys.has(keyOf(to)) ? 'to' : undefined;
      return end !== undefined && (tags === undefined || end in tags);
    });
  }
}

/** The start of a page. Section 0 contains the entities, and each further one the relations of a filter. */
interface Position {
  readonly section: number;
  readonly id: string;
  /** Observations of this entity that earlier pages contained. */
  readonly observations: number;
}

function positionOf(cursor: string | undefined): Position {
  if (!cursor) return { section: 0, id: '', observations: 0 };
  const match = /^(\d+) (\d+) (.+)$/s.exec(Buffer.from(cursor, 'base64url').toString());
  if (!match)
    throw new Error('The cursor is invalid. Pass next_cursor unchanged, or start without a cursor.');
  return { section: Number(match[1]), observations: Number(match[2]), id: match[3]! };
}

const cursorOf = ({ section, observations, id }: Position): string =>
  Buffer.from(`${section} ${observations} ${id}`).toString('base64url');

interface Ranked<Item> {
  readonly item: Item;
  /** The position in a ranked search, from 1; otherwise 0. */
  readonly rank: number;
  readonly createdSeq: number;
  readonly order: number;
}

const ranked = <Item>(item: Item, { createdSeq, order }: GraphObject, rank = 0): Ranked<Item> => ({
  item,
  rank,
  createdSeq,
  order,
});

const inOrder = <Item>(items: Ranked<Item>[]): Item[] =>
  items
    .sort((a, b) => a.rank - b.rank || a.createdSeq - b.createdSeq || a.order - b.order)
    .map(({ item }) => item);

const TRUNCATED = '… [truncated]';

function shortened(text: string, maxBytes: number): string {
  if (jsonBytes(text) <= maxBytes) return text;
  return beginningOf(text, Math.floor(maxBytes) - jsonBytes(TRUNCATED)) + TRUNCATED;
}

/**
 * One result. It is filled in id order, which concurrent writes don't disturb, and returned in the order of creation,
 * as server-memory does. The entities of a ranked search come last, the best first.
 */
class GraphPage {
  private readonly entities: Ranked<Entity>[] = [];
  private readonly relations: Ranked<Relation>[] = [];
  private readonly start: Position;
  private next: Position | undefined;
  private readonly maxBytes: number;
  private bytes = 0;

  constructor(
    private readonly call: Call,
    cursor: string | undefined,
  ) {
    this.start = positionOf(cursor);
    this.maxBytes = call.resultBytes - FRAME_BYTES;
  }

  get isFull(): boolean {
    return this.next !== undefined;
  }

  /** Yields the objects of a section that no earlier page contained, until this page is full. */
  async *remaining(section: number, filter: Filter): AsyncGenerator<GraphObject> {
    const { start } = this;
    if (this.isFull || section < start.section) return;
    const range = section === start.section && start.id !== '' ? { id: { gte: start.id } } : {};
    for await (const object of scan(this.call, { ...range, ...filter })) {
      yield object;
      if (this.isFull) return;
    }
  }

  /** Ignores entities of other pages. Only an entity that is larger than a page continues on the next one. */
  addEntity(object: GraphObject, entity: Entity, rank = 0): void {
    const { start } = this;
    const { id } = object;
    if (this.isFull || start.section > 0 || Buffer.from(id).compare(Buffer.from(start.id)) < 0) return;
    const skipped = id === start.id ? start.observations : 0;
    const part: Entity = {
      name: this.name(entity.name),
      entityType: this.name(entity.entityType),
      observations: [],
    };
    const headBytes = jsonBytes(part) + 1;
    let bytes = this.bytes + headBytes;
    for (const observation of entity.observations.slice(skipped)) {
      const text = shortened(observation, this.maxBytes - headBytes - 1);
      bytes += jsonBytes(text) + 1;
      if (bytes > this.maxBytes) break;
      part.observations.push(text);
    }
    const isIncluded = bytes <= this.maxBytes || this.entities.length === 0;
    if (isIncluded) this.entities.push(ranked(part, object, rank));
    if (bytes > this.maxBytes)
      this.next = { section: 0, id, observations: isIncluded ? skipped + part.observations.length : 0 };
    this.bytes = bytes;
  }

  /** Fills the rest of the page with relations. */
  async finish(
    filters: readonly Filter[],
    isWanted: (relation: Relation, filter: Filter) => boolean,
  ): Promise<Graph> {
    for (const [index, filter] of filters.entries()) {
      for await (const object of this.remaining(index + 1, filter)) {
        const { relation } = object;
        if (relation && isWanted(relation, filter)) this.addRelation(index + 1, object, relation);
      }
    }
    return {
      entities: inOrder(this.entities),
      relations: inOrder(this.relations),
      ...(this.next && { next_cursor: cursorOf(this.next) }),
    };
  }

  private addRelation(section: number, object: GraphObject, { from, to, relationType }: Relation): void {
    const relation = { from: this.name(from), to: this.name(to), relationType: this.name(relationType) };
    this.bytes += jsonBytes(relation) + 1;
    if (this.bytes > this.maxBytes) this.next = { section, id: object.id, observations: 0 };
    else this.relations.push(ranked(relation, object));
  }

  /** Three names always fit into a page. */
  private name(text: string): string {
    return shortened(text, this.maxBytes / 4);
  }
}
