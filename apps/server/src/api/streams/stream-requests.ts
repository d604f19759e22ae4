import type { IncomingHttpHeaders } from 'node:http';
import {
  type AppendToStream,
  type CreateStream,
  decodeText,
  type DeleteStream,
  isJsonStream,
  LIMITS,
  type ProducerPosition,
  readJson,
  readTime,
  StateError,
  streamPlace,
} from '#contracts';
import { toMessages } from '#state-machine';
import { invalidField } from '../../http/errors';
import { checkId } from '../../http/identifiers';
import { invalidJson } from '../../http/json-text';
import { streamOfPath } from '../../http/stream-urls';
import { ALL_CONDITIONS, fenceOf, refuseConditions } from '../requests/conditions';

/** The namespace and id of a stream. */
export interface StreamName {
  readonly ns: string;
  readonly id: string;
}

const DEFAULT_TYPE = 'application/octet-stream';
/** An HTTP field value that is safe to send back. */
const VISIBLE = /^[ -~]+$/;
const WHOLE = /^(?:0|[1-9]\d{0,15})$/;

export function refuseStreamConditions(headers: IncomingHttpHeaders, method: string): void {
  refuseConditions(
    headers,
    ['if-match', 'if-none-match'],
    'does not apply to streams; use the headers of a producer',
  );
  if (method !== 'POST') refuseConditions(headers, ALL_CONDITIONS, 'applies only to appends');
  if (method !== 'DELETE' && headers['stream-if-object'] !== undefined)
    throw invalidField('stream-if-object', 'applies only to deletions');
}

/** Converts a `PUT`. `typeOf` returns the content type of a fork's source. */
export async function readCreate(
  { ns, id }: StreamName,
  { headers, body }: { readonly headers: IncomingHttpHeaders; readonly body: Buffer },
  {
    streamsNamespace,
    typeOf,
  }: {
    readonly streamsNamespace: string;
    readonly typeOf: (id: string) => Promise<string | undefined>;
  },
): Promise<CreateStream> {
  const { fork, sourceEpoch } = readFork(headers, ns, streamsNamespace);
  const given = text(headers, 'content-type');
  let contentType = given !== undefined && /^[\w-]+\/[\w-]/.test(given) ? given : undefined;
  if (contentType === undefined && fork === undefined) contentType = DEFAULT_TYPE;
  // The content of a fork is stored like that of its source.
  if (contentType === undefined && fork !== undefined && body.length > 0)
    contentType = await typeOf(fork.source);
  return {
    op: 'create',
    id,
    contentType,
    fork,
    sourceEpoch,
    ...readExpiry(headers),
    isClosed: isClosing(headers),
    data: body.length === 0 ? body : dataOf(body, contentType ?? DEFAULT_TYPE),
  };
}

/** Converts a `POST`. */
export function readAppend(id: string, headers: IncomingHttpHeaders, body: Buffer): AppendToStream {
  const isLast = isClosing(headers);
  if (body.length === 0 && !isLast)
    throw new StateError(
      'invalid_request',
      'The body is empty. Send data, or Stream-Closed: true to close the stream.',
    );
  const contentType = text(headers, 'content-type') ?? '';
  if (body.length > 0 && contentType === '')
    throw invalidField('content-type', 'must be the content type of the stream');
  const data = body.length === 0 ? body : dataOf(body, contentType);
  if (body.length > 0 && data.length === 0)
    throw new StateError('invalid_request', 'The array has no messages. Send at least one.');
  const producer = readProducer(headers);
  const ttl = isLast ? headers['stream-ttl'] : undefined;
  const ttlSeconds = ttl === undefined ? undefined : wholeNumber('stream-ttl', ttl, LIMITS.ttlSeconds);
  const seq = text(headers, 'stream-seq');
  return { op: 'append', id, contentType, data, isLast, seq, producer, fence: fenceOf(headers), ttlSeconds };
}

/** Converts a `DELETE`. */
export function readDelete(id: string, headers: IncomingHttpHeaders): DeleteStream {
  const { 'stream-if-object': object, 'stream-if-object-seq': seq } = headers;
  if (object === undefined && seq === undefined) return { op: 'delete', id };
  if (object === undefined) throw invalidField('stream-if-object', 'must be sent with stream-if-object-seq');
  const commitSeq = wholeNumber('stream-if-object-seq', seq ?? '');
  return { op: 'delete', id, ifObject: { id: decodedId('stream-if-object', String(object)), commitSeq } };
}

function decodedId(name: string, encoded: string): string {
  let id: string;
  try {
    id = decodeURIComponent(encoded);
  } catch {
    throw invalidField(name, 'must be UTF-8 with percent-encoding');
  }
  return checkId(id, name);
}

/** Only the exact value closes a stream; others are ignored, as the protocol requires. */
function isClosing(headers: IncomingHttpHeaders): boolean {
  return String(headers['stream-closed']).toLowerCase() === 'true';
}

function readExpiry(headers: IncomingHttpHeaders): Pick<CreateStream, 'ttlSeconds' | 'expiresAtMs'> {
  const ttl = headers['stream-ttl'];
  const expiresAt = headers['stream-expires-at'];
  if (ttl !== undefined && expiresAt !== undefined)
    throw invalidField('stream-expires-at', 'cannot be combined with stream-ttl');
  if (ttl !== undefined) return { ttlSeconds: wholeNumber('stream-ttl', ttl, LIMITS.ttlSeconds) };
  if (expiresAt === undefined) return {};
  const { timeMs, reason } = readTime(String(expiresAt));
  if (reason !== undefined) throw invalidField('stream-expires-at', reason);
  // A time before 1970 has passed like any other, and a command can't encode it.
  return { expiresAtMs: Math.max(timeMs, 0) };
}

function readFork(
  headers: IncomingHttpHeaders,
  ns: string,
  streamsNamespace: string,
): Pick<CreateStream, 'fork' | 'sourceEpoch'> {
  const path = headers['stream-forked-from'];
  const offset = headers['stream-fork-offset'];
  const subOffset = headers['stream-fork-sub-offset'];
  if (path === undefined) {
    if (offset === undefined && subOffset === undefined) return { sourceEpoch: 0 };
    throw invalidField(
      'stream-forked-from',
      'is required with stream-fork-offset and stream-fork-sub-offset',
    );
  }
  const source = streamOfPath(String(path), streamsNamespace);
  if (source === undefined) throw invalidField('stream-forked-from', 'must be the path of a stream');
  if (source.ns !== ns)
    throw invalidField('stream-forked-from', 'must be a stream of the same namespace; copy the data instead');
  const place = offset === undefined ? undefined : streamPlace(String(offset));
  if (offset !== undefined && place === undefined)
    throw invalidField('stream-fork-offset', 'must be a Stream-Next-Offset of the source');
  const fork = {
    source: checkId(source.id, 'stream-forked-from'),
    offset: place?.position,
    subOffset: subOffset === undefined ? 0 : wholeNumber('stream-fork-sub-offset', subOffset),
  };
  return { fork, sourceEpoch: place?.epoch ?? 0 };
}

const PRODUCER_HEADERS = ['producer-id', 'producer-epoch', 'producer-seq'] as const;

function readProducer(headers: IncomingHttpHeaders): ProducerPosition | undefined {
  const [id, epoch, seq] = PRODUCER_HEADERS.map((name) => headers[name]);
  if (id === undefined && epoch === undefined && seq === undefined) return undefined;
  if (id === undefined || epoch === undefined || seq === undefined) {
    const missing = PRODUCER_HEADERS.find((name) => headers[name] === undefined) ?? '';
    throw invalidField(missing, `must be sent together with the other headers of the producer`);
  }
  const name = text(headers, 'producer-id');
  if (name === undefined) throw invalidField('producer-id', 'must not be empty');
  return {
    id: name,
    epoch: wholeNumber('producer-epoch', epoch),
    seq: wholeNumber('producer-seq', seq),
  };
}

function wholeNumber(name: string, value: string | string[], most: number = Number.MAX_SAFE_INTEGER): number {
  const number = typeof value === 'string' && WHOLE.test(value) ? Number(value) : NaN;
  if (number <= most) return number;
  throw invalidField(name, `must be a whole number up to ${most}`);
}

/** Returns a header that is stored with the stream; `undefined` if it is missing or empty. */
function text(headers: IncomingHttpHeaders, name: string): string | undefined {
  const value = headers[name];
  if (value === undefined || value === '') return undefined;
  const isValid =
    typeof value === 'string' && VISIBLE.test(value) && value.length <= LIMITS.streamHeaderCharacters;
  if (isValid) return value;
  throw invalidField(name, `must be at most ${LIMITS.streamHeaderCharacters} visible ASCII characters`);
}

/** Returns the data to store: the body itself, or the JSON messages in it. */
function dataOf(body: Buffer, contentType: string): Uint8Array {
  if (!isJsonStream(contentType)) return body;
  try {
    const json = decodeText(body);
    try {
      JSON.parse(json);
    } catch {
      // Throws an error with the position and the cause.
      readJson(json);
    }
    return toMessages(Buffer.from(json));
  } catch (error) {
    throw invalidJson(error);
  }
}
