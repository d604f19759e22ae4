import type { IncomingHttpHeaders } from 'node:http';
import { type Call, mediaTypeOf, type Operation, type Provenance, StateError } from '#contracts';
import type { Access, CapabilityOperation } from '../../auth';
import { invalidField, unsupportedMediaType } from '../../http/errors';
import { checkId } from '../../http/identifiers';
import { isWellFormed, parseJsonBytes } from '../../http/json-text';
import type { ApiOperation } from '../../metrics';
import { NOT_FOR_BATCHES, readBatch } from '../batch/read-batch';
import { PATCH_MEDIA_TYPES, readPatch, readPutObject } from '../objects/read-object';
import { fenceOf, preconditionsOf, refuseConditions } from '../requests/conditions';
import { FastValidator } from '../requests/validation';
import { readAppend, refuseStreamConditions } from '../streams/stream-requests';
import { grantedOperations } from '../writes/permissions';

/** The ordinary route of a call, as tokens, metrics and the audit log see it. */
export interface CallRoute {
  readonly method: string;
  readonly url: string;
  readonly capability: CapabilityOperation;
  readonly operation: ApiOperation;
}

const OBJECT = '/v1/:ns/objects/:id';
const ROUTES = {
  get: { method: 'GET', url: OBJECT, capability: 'GET', operation: 'get' },
  put: { method: 'PUT', url: OBJECT, capability: 'PUT', operation: 'put' },
  patch: { method: 'PATCH', url: OBJECT, capability: 'PUT', operation: 'patch' },
  delete: { method: 'DELETE', url: OBJECT, capability: 'DELETE', operation: 'delete' },
  batch: { method: 'POST', url: '/v1/:ns/batch', capability: 'PUT', operation: 'batch' },
  append: { method: 'POST', url: '/v1/:ns/streams/:id', capability: 'PUT', operation: 'stream_append' },
} as const satisfies Record<string, CallRoute>;
const POST_OBJECT: CallRoute = { ...ROUTES.put, method: 'POST', url: '/v1/:ns/objects' };

export interface CallHead {
  readonly op: keyof typeof ROUTES;
  readonly id?: string | null;
  readonly headers?: Readonly<Record<string, string>> | null;
  readonly base64?: boolean | null;
  readonly minimal?: boolean | null;
}

const HEADERS: ReadonlySet<string> = new Set([
  'if-match',
  'if-none-match',
  'if-resource',
  'if-resource-encoded',
  'if-fence',
  'x-actor',
  'traceparent',
  'content-type',
  'stream-seq',
  'stream-closed',
  'producer-id',
  'producer-epoch',
  'producer-seq',
]);

const isBoolean = (value: unknown): string | undefined =>
  typeof value === 'boolean' ? undefined : 'must be true or false';

const HEAD = new FastValidator(
  {
    op: (op) =>
      typeof op === 'string' && Object.hasOwn(ROUTES, op)
        ? undefined
        : `must be one of ${Object.keys(ROUTES).join(', ')}`,
    id: (id) => (typeof id === 'string' ? undefined : 'must be a string'),
    headers: headersError,
    base64: isBoolean,
    minimal: isBoolean,
  },
  ['op'],
);

function headersError(headers: unknown): string | undefined {
  if (typeof headers !== 'object' || Array.isArray(headers)) return 'must be a JSON object';
  for (const [name, value] of Object.entries(headers as object)) {
    if (!HEADERS.has(name)) return `a call can only have these headers: ${[...HEADERS].join(', ')}`;
    if (typeof value !== 'string' || !isWellFormed(value)) return `${name} must be a string of valid Unicode`;
  }
  return undefined;
}

export function readHead(head: unknown): CallHead {
  if (typeof head === 'object' && head !== null && !Array.isArray(head))
    return HEAD.read(head) as unknown as CallHead;
  throw invalidField('op', 'each call must be a JSON object with the field op');
}

export function routeOf({ op, id }: CallHead): CallRoute {
  return op === 'put' && typeof id !== 'string' ? POST_OBJECT : ROUTES[op];
}

export function idOf({ id }: CallHead): string {
  if (typeof id === 'string') return checkId(id);
  throw invalidField('id', 'is missing');
}

export interface WriteSource {
  readonly access: Access;
  readonly makeId: () => string;
  /** Throws if the ordinary route would refuse a body of this size. */
  readonly checkSize: (bytes: number) => void;
  /** Returns the author and the trace of a call that has these headers. */
  readonly provenanceOf: (headers: IncomingHttpHeaders | undefined) => Provenance | undefined;
}

export interface ReadWrite {
  readonly call: Call;
  /** The operations without the conditions that the permissions of the token have added. */
  readonly requested: readonly Operation[];
}

const NO_HEADERS: IncomingHttpHeaders = {};

/** Validates a call that writes, by the rules of its ordinary route. */
export function readWrite(head: CallHead, body: Buffer, source: WriteSource): ReadWrite {
  const given = head.headers ? httpHeaders(head.headers) : undefined;
  const headers = given ?? NO_HEADERS;
  if (head.op === 'append') {
    refuseStreamConditions(headers);
    const data = dataOf(head, body);
    source.checkSize(data.length);
    return { call: { kind: 'append', operation: readAppend(idOf(head), headers, data) }, requested: [] };
  }
  source.checkSize(body.length);
  const requested = readOperations(head, headers, parseJsonBytes(body), source);
  const operations = grantedOperations(source.access, requested);
  const call: Call = {
    kind: 'write',
    operations,
    fence: fenceOf(headers),
    provenance: source.provenanceOf(given),
  };
  return { call, requested };
}

/** Node exposes the bytes of a header as Latin-1, and the readers of headers expect that. */
function httpHeaders(headers: Readonly<Record<string, string>>): IncomingHttpHeaders {
  const converted: IncomingHttpHeaders = { ...headers };
  for (const name of ['if-resource', 'if-resource-encoded', 'x-actor']) {
    const value = headers[name];
    if (value !== undefined) converted[name] = Buffer.from(value).toString('latin1');
  }
  return converted;
}

function readOperations(
  head: CallHead,
  headers: IncomingHttpHeaders,
  body: unknown,
  { access, makeId }: WriteSource,
): readonly Operation[] {
  const limitBytes = access.bodyLimitBytes;
  if (head.op === 'batch') {
    if (typeof head.id === 'string') throw invalidField('id', 'does not apply to a batch');
    refuseConditions(headers, ['if-match', 'if-none-match'], NOT_FOR_BATCHES);
    return readBatch(body, { makeId, limitBytes }).operations;
  }
  if (head.op === 'put') {
    const pathId = typeof head.id === 'string' ? idOf(head) : undefined;
    return [readPutObject(body, { pathId, makeId, preconditions: preconditionsOf(headers) })];
  }
  const id = idOf(head);
  if (head.op === 'delete') return [{ op: 'delete', id, ...preconditionsOf(headers) }];
  const format = patchFormat(headers['content-type'], body);
  return [
    { op: 'patch', id, format, patchJson: readPatch(format, body), limitBytes, ...preconditionsOf(headers) },
  ];
}

function patchFormat(contentType: string | undefined, patch: unknown): 'merge' | 'json' {
  if (contentType === undefined) return Array.isArray(patch) ? 'json' : 'merge';
  const mediaType = mediaTypeOf(contentType);
  if (mediaType === PATCH_MEDIA_TYPES.merge) return 'merge';
  if (mediaType === PATCH_MEDIA_TYPES.json) return 'json';
  throw unsupportedMediaType(Object.values(PATCH_MEDIA_TYPES));
}

/** Returns the bytes of an append, whose line is a JSON string. */
function dataOf({ base64 }: CallHead, line: Buffer): Buffer {
  const text = parseJsonBytes(line) ?? '';
  if (typeof text !== 'string')
    throw new StateError('invalid_request', 'The body of an append must be a JSON string with its data.');
  const data = Buffer.from(text, base64 ? 'base64' : 'utf8');
  // Node skips characters that are not base64.
  if (base64 && data.toString('base64') !== text)
    throw invalidField('body', 'must be base64 with padding, because the call has "base64": true');
  return data;
}
