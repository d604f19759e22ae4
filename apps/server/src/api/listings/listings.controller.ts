import { Controller, Get, Inject, Query, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import { IsIn, IsOptional } from 'class-validator';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LIMITS } from '#contracts';
import type { Engine, ReadResponse } from '#replication';
import { accessOf } from '../../auth';
import { ENGINE } from '../../replication';
import { LeaseView } from '../leases/leases.controller';
import { Describe } from '../openapi';
import { ListParameters, ReadParameters, readOptions } from '../requests/parameters';
import { Valid, wholeNumber } from '../requests/validation';
import { sendPage } from '../responses/responses';

/** Each commit costs a seek, so the limit is lower than that of pages. */
const MAX_COMMITS = 250;
const SELECTIONS = ['spread', 'newest'] as const;
const POSITION = wholeNumber(0, Number.MAX_SAFE_INTEGER);

class CommitsParameters extends ReadParameters {
  @ApiProperty({ required: false, type: 'integer', description: 'Lowest commit position' })
  @IsOptional()
  @Valid(POSITION)
  from_seq?: number;

  @ApiProperty({ required: false, type: 'integer', description: 'Highest commit position' })
  @IsOptional()
  @Valid(POSITION)
  to_seq?: number;

  @ApiProperty({ required: false, type: 'integer', description: `1 to ${MAX_COMMITS}`, example: 100 })
  @IsOptional()
  @Valid(wholeNumber(1, MAX_COMMITS))
  limit?: number;

  @ApiProperty({
    required: false,
    enum: SELECTIONS,
    description:
      'If there are more commits than the limit: a sample of the whole range (default), or the newest',
  })
  @IsOptional()
  @IsIn(SELECTIONS, { message: 'must be spread or newest' })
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
@Controller('v1/:ns')
export class ListingsController {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  @Get('leases')
  @ApiTags('leases')
  @RouteConfig({ capability: 'LEASE', operation: 'lease_list' })
  @Describe({ summary: 'List the held leases by key', status: 200, response: LeaseView, isArray: true })
  async leases(
    @Query() parameters: ListParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    sendPage(reply, await this.list('leases', accessOf(request).ns, parameters));
  }

  @Get('streams')
  @ApiTags('streams')
  @RouteConfig({ capability: 'GET', operation: 'stream_list' })
  @Describe({ summary: 'List the streams by id', status: 200, response: ListedStreamView, isArray: true })
  async streams(
    @Query() parameters: ListParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    sendPage(reply, await this.list('streamList', accessOf(request).ns, parameters));
  }

  @Get('commits')
  @ApiTags('objects')
  @RouteConfig({ capability: 'GET', operation: 'commits' })
  @Describe({
    summary: 'List positions and times at which objects changed, oldest first',
    status: 200,
    response: CommitView,
    isArray: true,
  })
  async commits(
    @Query() parameters: CommitsParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    const {
      from_seq: fromSeq,
      to_seq: toSeq,
      select = 'spread',
      limit = LIMITS.pageRowsDefault,
    } = parameters;
    const read = { kind: 'commits', ns: accessOf(request).ns, fromSeq, toSeq, select, limit } as const;
    sendPage(reply, await this.engine.read(read, readOptions(parameters)));
  }

  private list(kind: 'leases' | 'streamList', ns: string, parameters: ListParameters): Promise<ReadResponse> {
    const { prefix = '', limit = LIMITS.pageRowsDefault, cursor } = parameters;
    return this.engine.read({ kind, ns, prefix, limit, cursor }, readOptions(parameters));
  }
}
