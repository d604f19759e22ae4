import type { IncomingHttpHeaders } from 'node:http';
import { StateError } from '#contracts';
import { invalidField } from '../../http/errors';
import { isWellFormed, parseJsonBytes } from '../../http/json-text';
import { validatorOf } from '../../pipeline';
import { PATCH_MEDIA_TYPES } from '../objects/read-object';
import { Field, oneOf, OptionalField, SWITCH, TEXT } from '../requests/fields';

/** The ordinary route of each kind of call. */
const ROUTES = {
  get: 'GET /v1/:ns/objects/:id',
  put: 'PUT /v1/:ns/objects/:id',
  patch: 'PATCH /v1/:ns/objects/:id',
  delete: 'DELETE /v1/:ns/objects/:id',
  batch: 'POST /v1/:ns/batch',
  append: 'POST /v1/:ns/streams/:id',
};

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
  'stream-ttl',
  'producer-id',
  'producer-epoch',
  'producer-seq',
]);

export class CallHead {
  @Field(oneOf(Object.keys(ROUTES)))
  op!: keyof typeof ROUTES;

  @OptionalField(TEXT)
  id?: string | null;

  @OptionalField(headersError)
  headers?: Readonly<Record<string, string>> | null;

  @OptionalField(SWITCH)
  base64?: boolean | null;

  @OptionalField(SWITCH)
  minimal?: boolean | null;
}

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
    return validatorOf(CallHead).read(head);
  throw invalidField('op', 'each call must be a JSON object with the field op');
}

export function routeNameOf({ op, id }: CallHead): string {
  if (typeof id === 'string') {
    if (op === 'batch') throw invalidField('id', 'does not apply to a batch');
  } else if (op === 'put') return 'POST /v1/:ns/objects';
  else if (op !== 'batch') throw invalidField('id', 'is missing');
  return ROUTES[op];
}

/** Returns the headers that all calls of a request inherit. */
export function inheritedHeaders({
  'x-actor': actor,
  traceparent,
}: IncomingHttpHeaders): IncomingHttpHeaders {
  return { 'content-type': 'application/json', 'x-actor': actor, traceparent };
}

/** Returns the headers of the ordinary request. Only a patch and an append choose their content type. */
export function headersOf(
  { op, headers: own }: CallHead,
  body: Buffer,
  inherited: IncomingHttpHeaders,
): IncomingHttpHeaders {
  if (!own && op !== 'patch' && op !== 'append') return inherited;
  const headers: IncomingHttpHeaders = { ...inherited, ...own };
  // Node exposes the bytes of a header as Latin-1, and the readers of headers expect that.
  for (const name of ['if-resource', 'if-resource-encoded', 'x-actor'])
    if (own?.[name] !== undefined) headers[name] = Buffer.from(own[name]).toString('latin1');
  const type = own?.['content-type'];
  headers['content-type'] =
    op === 'append' ? type : op === 'patch' ? (type ?? patchTypeOf(body)) : inherited['content-type'];
  return headers;
}

/** A list is a JSON Patch. */
function patchTypeOf(body: Buffer): string {
  const opening = body.find((byte) => byte === 0x5b || byte === 0x7b);
  return opening === 0x5b ? PATCH_MEDIA_TYPES.json : PATCH_MEDIA_TYPES.merge;
}

/** Returns the body of the ordinary request. The line of an append is a JSON string with that body. */
export function bodyOf({ op, base64 }: CallHead, line: Buffer): Buffer {
  if (op !== 'append') return line;
  const text = parseJsonBytes(line) ?? '';
  if (typeof text !== 'string')
    throw new StateError('invalid_request', 'The body of an append must be a JSON string with its data.');
  const data = Buffer.from(text, base64 ? 'base64' : 'utf8');
  // Node skips characters that are not base64.
  if (base64 && data.toString('base64') !== text)
    throw invalidField('body', 'must be base64 with padding, because the call has "base64": true');
  return data;
}
