import { z } from 'zod';
import {
  type Filter,
  type PutObject,
  type Query,
  type SearchQuery,
  type StoredObject,
  stringifyJson,
  type WriteOptions,
} from '#client';
import { LIMITS } from '#contracts';
import type { Call } from './call';
import { claimTask } from './claim';
import { withoutVector, withVector } from './embeddings/stored-vectors';
import { beginningOf, fittingCount, FRAME_BYTES, objectWithin, pageWithin } from './results';
import { CURSOR, listOf, type Tool, tool } from './tool';

// The HTTP API validates tags and conditions. Unknown arguments are rejected, so that a misspelled `if_match` doesn't
// overwrite an object.
const TAGS = z.record(z.string(), z.unknown().meta({ type: 'string' }));
/** Without a declared type, clients send an object as a string that contains its JSON. */
const ANY_JSON = z
  .unknown()
  .meta({ type: ['object', 'array', 'string', 'number', 'boolean', 'null'], items: {} });
const ID = z.string().describe('Id of the object');
const LIMIT = z.int().min(1).max(LIMITS.pageRows).default(20);
const BODY_KEYS = listOf(z.string()).optional().describe('Top-level keys of the body to return');
const FILTER = {
  type: z.string().optional(),
  prefix: z.string().optional().describe('Beginning of the id'),
  tags: TAGS.optional().describe('Tags that must all match: {"priority":"high"}'),
  where: z
    .record(z.string(), ANY_JSON)
    .optional()
    .describe(
      'Conditions on the body: {"$.status":"open","$.cost":{"lt":5}}. Operators: eq, ne, gt, gte, lt, lte, in, exists',
    ),
};
const CONDITIONS = {
  if_match: z
    .int()
    .min(0)
    .optional()
    .describe(
      'Expected version (commit_seq). The call fails if the object has another one. 0: it must not exist',
    ),
  lease: z
    .object({ key: z.string(), token: z.int() })
    .optional()
    .describe('The lease from claim. The call fails if the lease has ended'),
};

function writeOptions(version: number | undefined, lease: WriteOptions['lease'], call: Call): WriteOptions {
  return {
    signal: call.signal,
    ...(lease && { lease }),
    ...(version === 0 ? { ifNoneMatch: '*' } : version !== undefined && { ifMatch: version }),
  };
}

/** Returns an object or, if it doesn't fit into a result, the part of its JSON that starts at `offset`. */
export function objectOrPart(stored: StoredObject, offset: number, { embedder, resultBytes }: Call): object {
  const object = withoutVector(stored, embedder !== undefined);
  const json = stringifyJson(object);
  if (offset === 0 && Buffer.byteLength(json) <= resultBytes) return object;
  const part = beginningOf(json.slice(offset), resultBytes - FRAME_BYTES);
  const end = offset + part.length;
  return {
    id: object.id,
    commit_seq: object.commit_seq,
    part,
    ...(end < json.length && { next_offset: end }),
  };
}

/** Returns an object for a result that has other fields too. */
const listed = (
  object: Pick<StoredObject, 'id' | 'commit_seq'>,
  call: Call,
  frameBytes = FRAME_BYTES,
): object => objectWithin(withoutVector(object, call.embedder !== undefined), call.resultBytes - frameBytes);

/** Tools for all objects of the namespace. */
export const OBJECT_TOOLS: readonly Tool[] = [
  tool({
    name: 'get',
    description:
      'Read an object. Its version is commit_seq. A large object arrives as parts of its JSON: continue with ' +
      'offset=next_offset, and start again if commit_seq changes.',
    effect: 'reads',
    input: z.strictObject({
      id: ID,
      at_seq: z.int().min(1).optional().describe('Read the object as it was at this commit_seq'),
      offset: z.int().min(0).default(0),
    }),
    run: async ({ id, at_seq: atSeq, offset }, call) =>
      objectOrPart(await call.objects.get(id, { atSeq, signal: call.signal }), offset, call),
  }),
  tool({
    name: 'put',
    description:
      'Create or replace a whole object, and return its new version. To change an object that others may change ' +
      'too, get it and pass its commit_seq as if_match.',
    effect: 'replaces',
    input: z.strictObject({
      id: ID.optional().describe(
        'Id of the object; generated if omitted. Begin the id of a fact or a note with memory/',
      ),
      body: ANY_JSON.describe('Any JSON value, usually an object. Do not encode it as a string'),
      type: z.string().optional(),
      tags: TAGS.optional().describe('Pairs of strings for queries'),
      ttl_seconds: z.int().min(1).optional().describe('Delete the object after this time'),
      ...CONDITIONS,
    }),
    run: async ({ if_match: version, lease, body, ...object }, call) => {
      const { id, commit_seq } = await call.objects.put(
        { body: await withVector(call, body), ...object } as PutObject,
        writeOptions(version, lease, call),
      );
      return { id, commit_seq };
    },
  }),
  tool({
    name: 'delete',
    description: 'Delete an object. Its earlier versions stay in the history.',
    effect: 'deletes',
    input: z.strictObject({ id: ID, ...CONDITIONS }),
    run: async ({ id, if_match: version, lease }, call) => ({
      id,
      ...(await call.objects.delete(id, writeOptions(version, lease, call))),
    }),
  }),
  tool({
    name: 'query',
    description:
      'List the objects that match all given conditions. More may follow if the result has next_cursor.',
    effect: 'reads',
    input: z.strictObject({
      ...FILTER,
      fields: BODY_KEYS,
      order: z.enum(['id', '-id', 'commit_seq', '-commit_seq']).optional(),
      limit: LIMIT,
      cursor: CURSOR,
    }),
    run: async ({ limit, cursor, ...query }, call) => {
      const { objects, signal, resultBytes } = call;
      const { items, nextCursor } = await pageWithin(
        (page) => objects.query(query as Query, { signal, ...page }),
        (object) => listed(object, call),
        { limit, cursor, resultBytes },
      );
      return { objects: items, next_cursor: nextCursor };
    },
  }),
  tool({
    name: 'search',
    description:
      'Find objects by words, by an embedding or by both, the best match first. This includes the knowledge graph. ' +
      'More follow if the result has next_cursor.',
    effect: 'reads',
    input: z.strictObject({
      text: z
        .string()
        .optional()
        .describe('Words to find; a search by words needs one of them in the object'),
      vector: listOf(z.number())
        .optional()
        .describe('Embedding of the query, if the namespace has a vector index'),
      filter: z.strictObject(FILTER).optional(),
      fields: BODY_KEYS,
      limit: LIMIT,
      cursor: CURSOR.refine((cursor) => /^\d{0,3}$/.test(cursor ?? ''), 'Pass next_cursor unchanged'),
    }),
    run: async ({ limit, cursor, ...query }, call) => {
      // The HTTP API has no pages of search results, so the cursor is a rank. One further result shows if more follow.
      const start = Number(cursor ?? 0);
      const wanted = Math.min(start + limit + 1, LIMITS.pageRows);
      const hits = await call.search({ limit: wanted, ...query } as SearchQuery);
      const results = hits
        .slice(start, start + limit)
        .map(({ score, object }) => ({ score, object: listed(object, call) }));
      const count = fittingCount(results, call.resultBytes);
      return {
        results: results.slice(0, count),
        ...(start + count < hits.length && { next_cursor: `${start + count}` }),
      };
    },
  }),
  tool({
    name: 'claim',
    description:
      'Lease one matching object, such as an open task, so that no other agent claims it. Finish with put or ' +
      'delete, and pass the lease. After the lease expires, the object can be claimed again if it still matches. ' +
      'Ids that begin with memory/ are skipped, unless the filter has a type, a prefix or tags.',
    effect: 'adds',
    input: z.strictObject({
      filter: z.strictObject(FILTER).optional(),
      owner: z.string().default('mcp').describe('Name of the agent'),
      ttl: z.int().min(1).default(300).describe('Duration of the lease in seconds'),
    }),
    run: async ({ filter, ...lease }, call) => {
      const claimed = await claimTask(call, { filter: filter as Filter | undefined, ...lease });
      if (claimed === undefined) return { object: null, lease: null };
      return { object: listed(claimed.object, call, 2 * FRAME_BYTES), lease: claimed.lease };
    },
  }),
  tool({
    name: 'history',
    description:
      'List the versions of an object, newest first. More may follow if the result has next_cursor.',
    effect: 'reads',
    input: z.strictObject({ id: ID, limit: LIMIT, cursor: CURSOR }),
    run: async ({ id, limit, cursor }, call) => {
      const { objects, signal, resultBytes } = call;
      const { items, nextCursor } = await pageWithin(
        (page) => objects.history(id, { signal, ...page }),
        (version) => listed(version, call),
        { limit, cursor, resultBytes },
      );
      return { versions: items, next_cursor: nextCursor };
    },
  }),
];
