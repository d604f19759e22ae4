import { z } from 'zod';
import type { Call } from '../call';
import { CURSOR, listOf, type Tool, tool } from '../tool';
import { ENTITY, RELATION } from './layout';
import { GRAPH, openNodes, readGraph, searchNodes } from './reads';
import {
  addObservations,
  createEntities,
  createRelations,
  deleteEntities,
  deleteObservations,
  deleteRelations,
} from './writes';

/** Indents JSON as server-memory does, unless it then exceeds the size of a result. */
export function graphText(value: object, { resultBytes }: Call): string {
  const indented = JSON.stringify(value, null, 2);
  return Buffer.byteLength(indented) <= resultBytes ? indented : JSON.stringify(value);
}

const STRINGS = listOf(z.string());
const ENTITY_LIST = z.object({ entities: listOf(ENTITY) });
const RELATION_LIST = z.object({ relations: listOf(RELATION) });
const PAGED = 'If the result has next_cursor, repeat the call with it as cursor to get the rest.';
const READS = { effect: 'reads', output: GRAPH, text: graphText } as const;
const DELETES = {
  effect: 'deletes',
  output: z.object({ success: z.boolean(), message: z.string() }),
  text: ({ message }: { readonly message: string }) => message,
} as const;

const deleted = (kind: string) => () => ({ success: true, message: `${kind} deleted successfully` });

/** The tools of `@modelcontextprotocol/server-memory`, with its names, arguments and results. */
export const GRAPH_TOOLS: readonly Tool[] = [
  tool({
    name: 'create_entities',
    description: 'Add entities to the knowledge graph. Names that already exist are skipped.',
    effect: 'adds',
    input: ENTITY_LIST,
    output: ENTITY_LIST,
    run: async ({ entities }, call) => ({ entities: await createEntities(call, entities) }),
    text: ({ entities }, call) => graphText(entities, call),
  }),
  tool({
    name: 'create_relations',
    description: 'Add relations between entities to the knowledge graph. Existing relations are skipped.',
    effect: 'adds',
    input: RELATION_LIST,
    output: RELATION_LIST,
    run: async ({ relations }, call) => ({ relations: await createRelations(call, relations) }),
    text: ({ relations }, call) => graphText(relations, call),
  }),
  tool({
    name: 'add_observations',
    description: 'Add facts to entities of the knowledge graph. The entities must exist.',
    effect: 'adds',
    input: z.object({ observations: listOf(z.object({ entityName: z.string(), contents: STRINGS })) }),
    output: z.object({ results: z.array(z.object({ entityName: z.string(), addedObservations: STRINGS })) }),
    run: async ({ observations }, call) => ({ results: await addObservations(call, observations) }),
    text: ({ results }, call) => graphText(results, call),
  }),
  tool({
    name: 'delete_entities',
    description: 'Remove entities and their relations from the knowledge graph.',
    input: z.object({ entityNames: STRINGS }),
    run: ({ entityNames }, call) => deleteEntities(call, entityNames).then(deleted('Entities')),
    ...DELETES,
  }),
  tool({
    name: 'delete_observations',
    description: 'Remove facts from entities of the knowledge graph, by their exact text.',
    input: z.object({ deletions: listOf(z.object({ entityName: z.string(), observations: STRINGS })) }),
    run: ({ deletions }, call) => deleteObservations(call, deletions).then(deleted('Observations')),
    ...DELETES,
  }),
  tool({
    name: 'delete_relations',
    description: 'Remove relations from the knowledge graph.',
    input: RELATION_LIST,
    run: ({ relations }, call) => deleteRelations(call, relations).then(deleted('Relations')),
    ...DELETES,
  }),
  tool({
    name: 'read_graph',
    description: `Read all entities and relations of the knowledge graph. ${PAGED}`,
    input: z.object({ cursor: CURSOR }),
    run: ({ cursor }, call) => readGraph(call, cursor),
    ...READS,
  }),
  tool({
    name: 'search_nodes',
    description:
      'Find entities of the knowledge graph, with their relations: all that contain the query, and then the ' +
      `closest other matches, which may be irrelevant. ${PAGED}`,
    input: z.object({
      query: z.string().describe('Words to find in names, types and observations; case is ignored'),
      cursor: CURSOR,
    }),
    run: ({ query, cursor }, call) => searchNodes(call, query, cursor),
    ...READS,
  }),
  tool({
    name: 'open_nodes',
    description: `Read entities of the knowledge graph by name, with their relations. ${PAGED}`,
    input: z.object({ names: STRINGS, cursor: CURSOR }),
    run: ({ names, cursor }, call) => openNodes(call, names, cursor),
    ...READS,
  }),
];
