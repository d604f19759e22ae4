import {
  type ListResourcesResult,
  type ReadResourceResult,
  ResourceNotFoundError,
} from '@modelcontextprotocol/server';
import { InvalidRequestError, NotFoundError, stringifyJson } from '#client';
import type { Call } from './call';
import { ENTITIES, RELATIONS } from './graph/layout';
import { readGraph } from './graph/reads';
import { graphText } from './graph/tools';
import { objectOrPart } from './object-tools';
import { pageWithin } from './results';

const OBJECTS = 'agentstate://objects/';
const mimeType = 'application/json';
const RESOURCES_PER_PAGE = 500;

/** The resource of server-memory. */
const GRAPH = {
  uri: 'memory://knowledge-graph',
  name: 'knowledge-graph',
  description: 'The entities and relations of the knowledge graph',
  mimeType,
};

export const OBJECT_TEMPLATE = {
  uriTemplate: `${OBJECTS}{id}`,
  name: 'object',
  description: 'An object with its body, tags and version',
  mimeType,
};

const uriOf = (id: string): string => OBJECTS + encodeURIComponent(id);

function idOf(uri: string): string | undefined {
  try {
    return uri.startsWith(OBJECTS) ? decodeURIComponent(uri.slice(OBJECTS.length)) : undefined;
  } catch {
    return undefined;
  }
}

/** Clients differ in the characters that they percent-encode. */
export function canonicalUri(uri: string): string {
  const id = idOf(uri);
  return id === undefined ? uri : uriOf(id);
}

/** The resources that change with an object. */
export const urisOf = (id: string): readonly string[] =>
  id.startsWith(ENTITIES) || id.startsWith(RELATIONS) ? [uriOf(id), GRAPH.uri] : [uriOf(id)];

export async function listResources(
  { objects, signal, resultBytes }: Call,
  cursor?: string,
): Promise<ListResourcesResult> {
  const { items, nextCursor } = await pageWithin(
    (page) => objects.query({ fields: [] }, { signal, ...page }),
    ({ id }) => ({ uri: uriOf(id), name: id, mimeType }),
    { limit: RESOURCES_PER_PAGE, cursor, resultBytes },
  );
  return { resources: [...(cursor === undefined ? [GRAPH] : []), ...items], nextCursor };
}

/** Returns the first result of the tool `read_graph` or `get`. */
export async function readResource(call: Call, uri: string): Promise<ReadResourceResult> {
  const text = uri === GRAPH.uri ? graphText(await readGraph(call), call) : await objectText(call, uri);
  return { contents: [{ uri, mimeType, text }] };
}

async function objectText(call: Call, uri: string): Promise<string> {
  const { objects, signal } = call;
  const id = idOf(uri);
  try {
    if (id) return stringifyJson(objectOrPart(await objects.get(id, { signal }), 0, call));
  } catch (error) {
    if (!(error instanceof NotFoundError || error instanceof InvalidRequestError)) throw error;
  }
  throw new ResourceNotFoundError(uri);
}
