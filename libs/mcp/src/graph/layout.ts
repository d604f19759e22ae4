import { hash } from 'node:crypto';
import { z } from 'zod';
import { type Filter, Pages, PayloadTooLargeError, type StoredObject } from '#client';
import { LIMITS } from '#contracts';
import type { Call } from '../call';
import { type VectorOwner, vectorOwnerOf } from '../embeddings/stored-vectors';
import { firstPage } from '../results';
import { listOf } from '../tool';

// Each entity and each relation is one object, whose id follows from its names. docs/reference/mcp.md has the format.

export const ENTITY = z.object({
  name: z.string().describe('Unique name of the entity'),
  entityType: z.string().describe('Kind of entity, such as person or project'),
  observations: listOf(z.string()).describe('Facts about the entity, one per string'),
});
export type Entity = z.infer<typeof ENTITY>;

export const RELATION = z.object({
  from: z.string().describe('Name of the source entity'),
  to: z.string().describe('Name of the target entity'),
  relationType: z.string().describe('A verb in active voice, such as works_at'),
});
export type Relation = z.infer<typeof RELATION>;

export const MEMORIES = 'memory/';
export const ENTITIES = `${MEMORIES}entities/`;
export const RELATIONS = `${MEMORIES}relations/`;

/** Three such names fit into an id. Unicode classes would make ids depend on the version of Node. */
const PLAIN_NAME = /^[\w .@-]{1,128}$/;
/** With more names, reading all relations usually takes fewer requests than two queries for each name. */
const INDEXED_NAMES = 16;

/** Represents any name in ids and tags. */
export const keyOf = (name: string): string =>
  PLAIN_NAME.test(name) ? name : `~${hash('sha256', name, 'base64url')}`;

export const entityId = (name: string): string => ENTITIES + keyOf(name);

export const relationId = ({ from, relationType, to }: Relation): string =>
  RELATIONS + [from, relationType, to].map(keyOf).join('/');

/** Filters that together match at least the relations of these entities. */
export function relationFilters(names: readonly string[]): readonly Filter[] {
  if (names.length > INDEXED_NAMES) return [{ prefix: RELATIONS }];
  return [...new Set(names)].flatMap((name) =>
    ['from', 'to'].map((end) => ({ prefix: RELATIONS, tags: { [end]: keyOf(name) } })),
  );
}

/** An object of the graph. It has neither an entity nor a relation if another program has stored something else. */
export interface GraphObject {
  readonly id: string;
  readonly version: number;
  readonly createdSeq: number;
  /** Orders the objects that one batch has created. */
  readonly order: number;
  readonly entity: Entity | undefined;
  readonly relation: Relation | undefined;
  readonly vectorOwner: VectorOwner;
}

/** Drops all other data before the call waits again: parsed JSON can need twenty times the memory of its text. */
const graphObjectOf = ({ id, body, tags, commit_seq, created_seq }: StoredObject): GraphObject => ({
  id,
  version: commit_seq,
  createdSeq: created_seq,
  order: Number(tags['order']) || 0,
  entity: id.startsWith(ENTITIES) ? ENTITY.safeParse(body).data : undefined,
  relation: id.startsWith(RELATIONS) ? RELATION.safeParse(body).data : undefined,
  vectorOwner: vectorOwnerOf(body),
});

export function scan({ objects, signal }: Call, filter: Filter): AsyncIterable<GraphObject> {
  return new Pages(
    (pageSize, cursor) => firstPage(objects.query(filter, { signal, pageSize, cursor }), graphObjectOf),
    { pageSize: LIMITS.pageRows },
  );
}

export async function getObjects(
  call: Call,
  ids: readonly string[],
): Promise<readonly (GraphObject | null)[]> {
  const objects = await call.post<readonly (StoredObject | null)[]>('get', { ids });
  return objects.map((object) => object && graphObjectOf(object));
}

/** Calls `work` for groups of ids that fit into a batch, in order. It splits a group whose objects are too large. */
export async function inGroups(
  ids: readonly string[],
  work: (group: readonly string[]) => Promise<void>,
  size: number = LIMITS.batchOperations,
): Promise<void> {
  for (let start = 0; start < ids.length; start += size) {
    const group = ids.slice(start, start + size);
    try {
      await work(group);
    } catch (error) {
      if (!(error instanceof PayloadTooLargeError) || group.length === 1) throw error;
      await inGroups(group, work, Math.ceil(group.length / 2));
    }
  }
}
