import { Body, Controller, Inject, Post, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags, ApiProperty, OmitType } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS } from '#contracts';
import type { Engine } from '#replication';
import { Authorizer } from '../../auth';
import { dataNamespaceError } from '../../http/identifiers';
import { ENGINE } from '../../replication';
import { Describe } from '../openapi';
import { BODY_ERRORS, readOptions } from '../requests/parameters';
import { Valid } from '../requests/validation';
import { rejection } from '../responses/responses';
import { QueryDto, queryRequest } from './query.dto';

/** A query to explain, with its namespace. */
class ExplainQueryDto extends OmitType(QueryDto, ['at', 'at_seq']) {
  @ApiProperty({ example: 'agent://demo' })
  @Valid(dataNamespaceError)
  ns!: string;
}

/** A query plan; used only for the documentation. */
class QueryPlanView {
  @ApiProperty({
    example: 'field $.status',
    description: 'The access path: objects, changes, type, tag with its key, or field with its path',
  })
  index!: string;

  @ApiProperty({
    type: 'integer',
    description: `Expected number of rows to read, counted up to ${LIMITS.scanObjects + 1}`,
  })
  rows_expected!: number;

  @ApiProperty({
    type: [String],
    description: 'Paths that the index does not cover; they are compared in every row',
  })
  compared_paths!: readonly string[];

  @ApiProperty({ type: [String], description: 'Paths whose index is still being built' })
  building_paths!: readonly string[];

  @ApiProperty({ description: 'Whether the query runs without allow_scan' })
  allowed!: boolean;

  @ApiProperty({ type: 'integer', description: 'Rows read for the first page' })
  rows_read!: number;

  @ApiProperty({ type: 'integer' })
  rows_returned!: number;
}

@ApiTags('admin')
@Controller('admin')
export class ExplainController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  @Post('explain-query')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Get the query plan and the cost of the first page',
    path: [],
    status: 200,
    response: QueryPlanView,
    errors: BODY_ERRORS,
  })
  async explain(@Body() query: ExplainQueryDto, @Res() reply: FastifyReply): Promise<void> {
    const { ns } = query;
    this.authorizer.checkRegionPin(ns, 'ADMIN');
    const { outcome } = await this.engine.read(
      { kind: 'explain', ns, query: queryRequest(ns, query) },
      readOptions({}),
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'plan')
      throw new Error(`expected a query plan from the engine, got ${outcome.kind}`);
    const { index, rowsExpected, comparedPaths, buildingPaths, isAllowed, rowsRead, rowsReturned } =
      outcome.plan;
    reply.header('content-type', 'application/json; charset=utf-8');
    reply.code(200).send(
      JSON.stringify({
        index,
        rows_expected: rowsExpected,
        compared_paths: comparedPaths,
        building_paths: buildingPaths,
        allowed: isAllowed,
        rows_read: rowsRead,
        rows_returned: rowsReturned,
      }),
    );
  }
}
