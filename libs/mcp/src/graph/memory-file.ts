import { z } from 'zod';
import { InputError, readJson } from '#contracts';
import { Call, type Target } from '../call';
import { ENTITIES, ENTITY, RELATION, RELATIONS, scan } from './layout';
import { addObservations, createEntities, createRelations } from './writes';

const LINE = z.union([ENTITY, RELATION]);

/**
 * Adds the content of server-memory's `memory.jsonl` to the graph, and counts the new entities and relations. An
 * interrupted import can be repeated.
 */
export async function importMemoryFile(
  target: Target,
  content: string,
): Promise<{ readonly entities: number; readonly relations: number }> {
  const items = content
    .split(/\r\n?|\n/)
    .flatMap((line, index) => (line.trim() === '' ? [] : [readItem(line, index + 1)]));
  const entities = items.filter((item) => 'name' in item);
  const relations = items.filter((item) => 'from' in item);
  // A file can take longer to embed than a call may wait; `addVectors` has no such limit.
  const call = new Call({ ...target, embeddings: undefined }, new AbortController().signal);
  const created = new Set(await createEntities(call, entities));
  const additions = entities
    .filter((entity) => !created.has(entity))
    .map(({ name, observations }) => ({ entityName: name, contents: observations }));
  await addObservations(call, additions);
  return { entities: created.size, relations: (await createRelations(call, relations)).length };
}

/** Yields the graph as the lines of a `memory.jsonl`, which server-memory reads too. */
export async function* memoryFileLines(target: Target): AsyncGenerator<string> {
  const call = new Call(target, new AbortController().signal);
  for (const prefix of [ENTITIES, RELATIONS]) {
    for await (const { entity, relation } of scan(call, { prefix })) {
      if (entity) yield `${JSON.stringify({ type: 'entity', ...entity })}\n`;
      if (relation) yield `${JSON.stringify({ type: 'relation', ...relation })}\n`;
    }
  }
}

function readItem(line: string, number: number): z.infer<typeof LINE> {
  let value: unknown;
  try {
    value = readJson(line, { firstLine: number });
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    throw new Error(`${error.message} Each line of the file must be one JSON object.`);
  }
  const { data: item } = LINE.safeParse(value);
  if (item) return item;
  throw new Error(
    `line ${number} is neither an entity (name, entityType, observations) nor a relation (from, to, relationType). Correct or remove it.`,
  );
}
