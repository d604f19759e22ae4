import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS } from '#contracts';
import type { Caller, Engine, ReadResponse } from '#replication';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { LeaseView } from '../leases/leases.controller';
import { Route } from '../openapi';
import { oneOf, OptionalField, wholeNumber } from '../requests/fields';
import { ListParameters, readOptions, ReadParameters } from '../requests/parameters';
import { sendPage } from '../responses/responses';

/** Each commit costs a seek, so the limit is lower than that of pages. */
const MAX_COMMITS = 250;
const SELECTIONS = ['spread', 'newest'] as const;
const POSITION = wholeNumber(0);

class CommitsParameters extends ReadParameters {
  @OptionalField(POSITION, { description: 'Lowest commit position' })
  from_seq?: number;

  @OptionalField(POSITION, { description: 'Highest commit position' })
  to_seq?: number;

  @OptionalField(wholeNumber(1, MAX_COMMITS), { example: 100 })
  limit?: number;

  @OptionalField(oneOf(SELECTIONS), {
    description:
      'If there are more commits than the limit: a sample of the whole range (default), or the newest',
  })
  select?: 'spread' | 'newest';
}

/** A commit in a list; used only for the documentation. */
class CommitView {
  @ApiProperty({ type: 'integer', example: 12 })
  commit_seq!: number;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  ts!: string;

  @ApiProperty({ type: 'integer', example: 1, description: 'Number of changed objects' })
  changes!: number;
}

/** A stream in a list; used only for the documentation. */
class ListedStreamView {
  @ApiProperty({ example: 'reply-1' })
  id!: string;

  @ApiProperty({ example: 'text/plain' })
  content_type!: string;

  @ApiProperty({ type: 'integer', example: 4096 })
  bytes!: number;

  @ApiProperty({ example: false })
  closed!: boolean;
}

/** Lists the contents of a namespace other than its objects. */
@Controller()
export class ListingsController {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  @Route('GET /v1/:ns/leases', {
    capability: 'LEASE',
    metric: 'lease_list',
    query: ListParameters,
    summary: 'List the held leases by key',
    response: LeaseView,
    isArray: true,
  })
  @ApiTags('leases')
  async leases(request: HttpRequest<unknown, ListParameters>, reply: FastifyReply): Promise<void> {
    sendPage(reply, await this.list('leases', request.access, request.query));
  }

  @Route('GET /v1/:ns/streams', {
    capability: 'GET',
    metric: 'stream_list',
    query: ListParameters,
    summary: 'List the streams by id',
    response: ListedStreamView,
    isArray: true,
  })
  @ApiTags('streams')
  async streams(request: HttpRequest<unknown, ListParameters>, reply: FastifyReply): Promise<void> {
    sendPage(reply, await this.list('streamList', request.access, request.query));
  }

  @Route('GET /v1/:ns/commits', {
    capability: 'GET',
    metric: 'commits',
    query: CommitsParameters,
    summary: 'List positions and times at which objects changed, oldest first',
    response: CommitView,
    isArray: true,
  })
  @ApiTags('objects')
  async commits(request: HttpRequest<unknown, CommitsParameters>, reply: FastifyReply): Promise<void> {
    const parameters = request.query;
    const {
      from_seq: fromSeq,
      to_seq: toSeq,
      select = 'spread',
      limit = LIMITS.pageRowsDefault,
    } = parameters;
    const read = { kind: 'commits', ns: request.access.ns, fromSeq, toSeq, select, limit } as const;
    sendPage(reply, await this.engine.read(read, readOptions(request.access, parameters)));
  }

  private list(
    kind: 'leases' | 'streamList',
    caller: Caller,
    parameters: ListParameters,
  ): Promise<ReadResponse> {
    const { prefix = '', limit = LIMITS.pageRowsDefault, cursor } = parameters;
    return this.engine.read({ kind, ns: caller.ns, prefix, limit, cursor }, readOptions(caller, parameters));
  }
}
