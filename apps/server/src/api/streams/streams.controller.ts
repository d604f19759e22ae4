import { Controller, Delete, Get, Post, Put, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { Describe, NAMESPACE, type Parameter } from '../openapi';
import { IDEMPOTENCY_HEADERS } from '../requests/parameters';
import { StreamsService } from './streams.service';

/** Query parameters of a read; used only for the documentation. */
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
  NAMESPACE,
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
const APPEND_HEADERS: readonly Parameter[] = [
  CLOSED,
  { name: 'Stream-Seq', description: 'Must be higher than that of the last append' },
  { name: 'Producer-Id', description: 'Makes retries safe, together with epoch and sequence number' },
  { name: 'Producer-Epoch', description: 'Increases when the producer restarts', type: 'integer' },
  { name: 'Producer-Seq', description: 'Counts the appends of an epoch from 0', type: 'integer' },
];
const ANY_TYPE = 'application/octet-stream';

/** Streams by the Durable Streams protocol, which `docs/reference/streams.md` refers to. */
@ApiTags('streams')
@Controller('v1/:ns/streams/:id')
export class StreamsController {
  constructor(private readonly streams: StreamsService) {}

  @Put()
  @RouteConfig({ capability: 'PUT', operation: 'stream_create', hasRawBody: true })
  @Describe({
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
  create(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.streams.create({ request, reply });
  }

  @Post()
  @RouteConfig({ capability: 'PUT', operation: 'stream_append', hasRawBody: true })
  @Describe({
    summary: 'Append to a stream, close it, or both',
    status: 204,
    path: PATH,
    headers: [...APPEND_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [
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
  append(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.streams.append({ request, reply });
  }

  @Get()
  @RouteConfig({ capability: 'GET', liveCapability: 'WATCH', operation: 'stream_read' })
  @Describe({
    summary: 'Read a stream from an offset on, or wait for more',
    status: 200,
    contentType: ANY_TYPE,
    empty: 'The long-poll has ended without data',
    path: PATH,
    query: StreamParameters,
    errors: ['not_found', 'gone', 'compacted', 'too_many_watchers'],
  })
  get(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.streams.get({ request, reply });
  }

  @Delete()
  @RouteConfig({ capability: 'DELETE', operation: 'stream_delete', hasRawBody: true })
  @Describe({
    summary: 'Delete a stream',
    status: 204,
    path: PATH,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['not_found', 'gone', 'idempotency_key_reused'],
  })
  remove(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.streams.remove({ request, reply });
  }
}

/** The changes of a namespace in the Durable State format. */
@ApiTags('streams')
@Controller('v1/:ns/feed')
export class FeedController {
  constructor(private readonly streams: StreamsService) {}

  @Get()
  @RouteConfig({ capability: 'GET', liveCapability: 'WATCH', operation: 'feed_read' })
  @Describe({
    summary: 'Read the objects of a namespace and their changes as a JSON stream',
    status: 200,
    contentType: 'application/json',
    empty: 'The long-poll has ended without changes',
    path: [NAMESPACE],
    query: StreamParameters,
    errors: ['too_many_watchers'],
  })
  get(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.streams.feed({ request, reply });
  }
}
