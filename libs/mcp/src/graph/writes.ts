import { setTimeout as delay } from 'node:timers/promises';
import { type BatchOperation, NotFoundError, PayloadTooLargeError, PreconditionFailedError } from '#client';
import { LIMITS } from '#contracts';
import type { Call } from '../call';
import { NO_VECTOR, vectorFields } from '../embeddings/stored-vectors';
import { jsonBytes } from '../results';
import {
  type Entity,
  entityId,
  getObjects,
  type GraphObject,
  inGroups,
  keyOf,
  type Relation,
  relationFilters,
  relationId,
  scan,
} from './layout';

const MAX_BACKOFF_MS = 250;

interface Write {
  /** The new state of an entity, if it needs a vector. */
  readonly embedded?: Entity | undefined;
  /** `vector` has the fields to add to the body. */
  readonly operation: (vector: object | undefined) => BatchOperation;
}

/** Returns the conditional write for the current version of an object, if it needs one. Runs again after a conflict. */
type Decide = (id: string, current: GraphObject | null) => Write | undefined;

/** Reads objects and writes them in conditional batches, so that no concurrent change is lost. */
function change(call: Call, ids: Iterable<string>, decide: Decide): Promise<void> {
  return inGroups([...new Set(ids)], async (group) => {
    for (let conflicts = 0; ; conflicts++) {
      const current = await getObjects(call, group);
      const writes = group.flatMap((id, index) => decide(id, current[index] ?? null) ?? []);
      if (writes.length === 0) return;
      const vectors = await vectorFields(
        call,
        writes.map(({ embedded }) => embedded),
      );
      const operations = writes.map(({ operation }, index) => operation(vectors[index]));
      // Splits the group without sending it in vain.
      if (operations.length > 1 && jsonBytes(operations) > LIMITS.bodyBytes)
        throw new PayloadTooLargeError({ status: 413 });
      try {
        await call.objects.batch(operations, { signal: call.signal });
        return;
      } catch (error) {
        if (!(error instanceof PreconditionFailedError || error instanceof NotFoundError)) throw error;
      }
      await delay(Math.random() * Math.min(MAX_BACKOFF_MS, 10 * 2 ** conflicts));
    }
  });
}

/** Groups the items of a call by their objects, because an id may occur only once in a batch. */
function byId<Item>(items: readonly Item[], idOf: (item: Item) => string): Map<string, Item[]> {
  const groups = new Map<string, Item[]>();
  for (const item of items) {
    const id = idOf(item);
    if (!groups.has(id)) groups.set(id, []);
    groups.get(id)?.push(item);
  }
  return groups;
}

/** Stores the first body of each id unless its object exists, and returns the stored bodies. */
async function create<Body extends Entity | Relation>(
  call: Call,
  type: string,
  bodies: ReadonlyMap<string, readonly Body[]>,
  tagsOf?: (body: Body) => Record<string, string>,
): Promise<Body[]> {
  const created = new Map<string, Body>();
  // The objects of a batch have the same `created_seq`; this number keeps their order.
  let order = 0;
  await change(call, bodies.keys(), (id, current) => {
    created.delete(id);
    if (current !== null) return undefined;
    const body = bodies.get(id)![0]!;
    created.set(id, body);
    const tags = { order: `${order++}`, ...tagsOf?.(body) };
    return {
      embedded: 'name' in body ? body : undefined,
      operation: (vector) => ({
        op: 'put',
        id,
        type,
        body: { ...body, ...vector },
        tags,
        if_none_match: '*',
      }),
    };
  });
  return [...created.values()];
}

export function createEntities(call: Call, entities: readonly Entity[]): Promise<Entity[]> {
  const bodies = byId(entities, ({ name }) => entityId(name));
  return create(call, 'entity', bodies);
}

export function createRelations(call: Call, relations: readonly Relation[]): Promise<Relation[]> {
  const bodies = byId(relations, relationId);
  return create(call, 'relation', bodies, ({ from, to }) => ({ from: keyOf(from), to: keyOf(to) }));
}

/** Adds the observations that the entities don't have yet. If an entity doesn't exist, nothing changes. */
export async function addObservations(
  call: Call,
  additions: readonly { readonly entityName: string; readonly contents: readonly string[] }[],
): Promise<{ entityName: string; addedObservations: string[] }[]> {
  const groups = byId(additions, ({ entityName }) => entityId(entityName));
  const missing = (id: string): never => {
    throw new Error(`Entity with name ${groups.get(id)?.[0]?.entityName} not found`);
  };
  // Several entities may need several batches.
  if (groups.size > 1)
    await change(call, groups.keys(), (id, current) => (current ? undefined : missing(id)));
  const added = new Map<object, string[]>();
  await change(call, groups.keys(), (id, current) =>
    editObservations(current ?? missing(id), (observations) => {
      const known = new Set(observations);
      const appended = groups.get(id)!.flatMap((addition) => {
        const contents = addition.contents.filter((content) => !known.has(content));
        for (const content of contents) known.add(content);
        added.set(addition, contents);
        return contents;
      });
      return [...observations, ...appended];
    }),
  );
  return additions.map((one) => ({ entityName: one.entityName, addedObservations: added.get(one) ?? [] }));
}

export function deleteObservations(
  call: Call,
  deletions: readonly { readonly entityName: string; readonly observations: readonly string[] }[],
): Promise<void> {
  const groups = byId(deletions, ({ entityName }) => entityId(entityName));
  return change(call, groups.keys(), (id, current) => {
    if (current === null) return undefined;
    const deleted = new Set(groups.get(id)!.flatMap(({ observations }) => observations));
    return editObservations(current, (observations) => observations.filter((one) => !deleted.has(one)));
  });
}

/** `edit` either adds or removes observations. A patch keeps the fields and tags that other programs have set. */
function editObservations(
  { id, entity, version, vectorOwner }: GraphObject,
  edit: (observations: readonly string[]) => readonly string[],
): Write | undefined {
  if (!entity) throw new Error(`The object ${id} is not an entity. Delete the entity and create it again.`);
  const observations = edit(entity.observations);
  if (observations.length === entity.observations.length) return undefined;
  // A server without an embeddings service also removes the vector of the old text.
  const outdated = vectorOwner === 'mcp' ? NO_VECTOR : undefined;
  return {
    embedded: vectorOwner === 'other' ? undefined : { ...entity, observations: [...observations] },
    operation: (vector = outdated) => ({
      op: 'patch',
      id,
      patch: { body: { observations, ...vector } },
      if_match: version,
    }),
  };
}

const remove = (call: Call, ids: Iterable<string>): Promise<void> =>
  change(call, ids, (id, current) => (current ? { operation: () => ({ op: 'delete', id }) } : undefined));

export const deleteRelations = (call: Call, relations: readonly Relation[]): Promise<void> =>
  remove(call, relations.map(relationId));

/** Deletes the entities last, so that an interrupted call leaves no relations of a deleted entity. */
export async function deleteEntities(call: Call, names: readonly string[]): Promise<void> {
  const deleted = new Set(names);
  const ids = new Set<string>();
  for (const filter of relationFilters(names)) {
    for await (const { id, relation } of scan(call, filter)) {
      if (relation && (deleted.has(relation.from) || deleted.has(relation.to))) ids.add(id);
      if (ids.size < LIMITS.batchOperations) continue;
      await remove(call, ids);
      ids.clear();
    }
  }
  await remove(call, [...ids, ...names.map(entityId)]);
}
