import { Controller } from '@nestjs/common';
import { ApiProperty, ApiQuery, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { ApiReply, ApiRequest, HttpRequest } from '../../pipeline';
import { type Parameter, Route } from '../openapi';
import { FENCE_HEADERS, IDEMPOTENCY_HEADERS } from '../requests/parameters';
import { StreamsService } from './streams.service';

/** Query parameters of a read. They are not validated, because the protocol requires a server to ignore unknown ones. */
class StreamParameters {
  @ApiProperty({ required: false, description: '-1 (default), now, or the Stream-Next-Offset of a response' })
  offset?: string;

  @ApiProperty({ required: false, description: 'long-poll waits for data; sse sends events' })
  live?: string;

  @ApiProperty({ required: false, description: 'The Stream-Cursor of the previous live response' })
  cursor?: string;

  @ApiProperty({
    required: false,
    description: 'With live=sse: base64 also encodes text, and so keeps every byte',
  })
  encoding?: string;
}

const PATH: readonly Parameter[] = [
  { name: 'id', description: 'Id of the stream, percent-encoded', example: 'answer-1' },
];
const CLOSED: Parameter = { name: 'Stream-Closed', description: 'true: nothing follows', example: 'true' };
const CREATE_HEADERS: readonly Parameter[] = [
  {
    name: 'Stream-TTL',
    description: 'Seconds without a read or write after which it expires',
    type: 'integer',
  },
  { name: 'Stream-Expires-At', description: 'Time at which it expires (RFC 3339)' },
  CLOSED,
  { name: 'Stream-Forked-From', description: 'Path of the stream that it begins with' },
  { name: 'Stream-Fork-Offset', description: 'Offset at which it leaves that stream; default: the end' },
  {
    name: 'Stream-Fork-Sub-Offset',
    description: 'Further messages or bytes after that offset',
    type: 'integer',
  },
];
const DELETE_HEADERS: readonly Parameter[] = [
  { name: 'Stream-If-Object', description: 'Id of an object on which the deletion depends, percent-encoded' },
  {
    name: 'Stream-If-Object-Seq',
    description: 'The commit_seq that this object must have; 0 if it must not exist',
    type: 'integer',
  },
];
const APPEND_HEADERS: readonly Parameter[] = [
  CLOSED,
  {
    name: 'Stream-TTL',
    description: 'With Stream-Closed: replaces the expiry of the stream',
    type: 'integer',
  },
  { name: 'Stream-Seq', description: 'Must be higher than that of the last append' },
  { name: 'Producer-Id', description: 'Makes retries safe, together with epoch and sequence number' },
  { name: 'Producer-Epoch', description: 'Increases when the producer restarts', type: 'integer' },
  { name: 'Producer-Seq', description: 'Counts the appends of an epoch from 0', type: 'integer' },
];
const ANY_TYPE = 'application/octet-stream';

/** Streams by the Durable Streams protocol, which `docs/reference/streams.md` refers to. */
@ApiTags('streams')
@Controller()
export class StreamsController {
  constructor(private readonly streams: StreamsService) {}

  @Route('PUT /v1/:ns/streams/:id', {
    capability: 'PUT',
    metric: 'stream_create',
    hasRawBody: true,
    summary: 'Create a stream, or confirm that it exists',
    status: 201,
    path: PATH,
    headers: [...CREATE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [
      'not_found',
      'conflict',
      'compacted',
      'idempotency_key_reused',
      'payload_too_large',
      'overloaded',
      'storage_full',
      'quota_exceeded',
    ],
  })
  create(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.streams.create(request, reply);
  }

  @Route('POST /v1/:ns/streams/:id', {
    capability: 'PUT',
    metric: 'stream_append',
    hasRawBody: true,
    summary: 'Append to a stream, close it, or both',
    status: 204,
    path: PATH,
    headers: [...APPEND_HEADERS, ...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [
      'fence_stale',
      'producer_fenced',
      'not_found',
      'conflict',
      'gone',
      'idempotency_key_reused',
      'payload_too_large',
      'overloaded',
      'storage_full',
      'quota_exceeded',
    ],
  })
  append(request: ApiRequest, reply: ApiReply): Promise<void> {
    return this.streams.append(request, reply);
  }

  @Route('GET /v1/:ns/streams/:id', {
    capability: 'GET',
    liveCapability: 'WATCH',
    metric: 'stream_read',
    summary: 'Read a stream from an offset on, or wait for more',
    contentType: ANY_TYPE,
    empty: 'The long-poll has ended without data',
    path: PATH,
    errors: ['not_found', 'gone', 'compacted', 'too_many_watchers'],
  })
  @ApiQuery({ type: StreamParameters })
  get(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.streams.get(request, reply);
  }

  @Route('DELETE /v1/:ns/streams/:id', {
    capability: 'DELETE',
    metric: 'stream_delete',
    hasRawBody: true,
    summary: 'Delete a stream',
    status: 204,
    path: PATH,
    headers: [...DELETE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: ['not_found', 'gone', 'precondition_failed', 'idempotency_key_reused'],
  })
  remove(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.streams.remove(request, reply);
  }
}

/** The changes of a namespace in the Durable State format. */
@ApiTags('streams')
@Controller()
export class FeedController {
  constructor(private readonly streams: StreamsService) {}

  @Route('GET /v1/:ns/feed', {
    capability: 'GET',
    liveCapability: 'WATCH',
    metric: 'feed_read',
    summary: 'Read the objects of a namespace and their changes as a JSON stream',
    contentType: 'application/json',
    empty: 'The long-poll has ended without changes',
    errors: ['too_many_watchers'],
  })
  @ApiQuery({ type: StreamParameters })
  get(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.streams.feed(request, reply);
  }
}
