import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags, OmitType } from '@nestjs/swagger';
import { LIMITS } from '#contracts';
import type { Engine } from '#replication';
import { Authorizer } from '../../auth';
import { dataNamespaceError } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { Field } from '../requests/fields';
import { readOptions } from '../requests/parameters';
import { rejection } from '../responses/responses';
import { QueryDto, queryRequest } from './query.dto';

/** A query to explain, with its namespace. */
class ExplainQueryDto extends OmitType(QueryDto, ['at', 'at_seq']) {
  @Field(dataNamespaceError, { example: 'agent://demo' })
  ns!: string;
}

/** A query plan. */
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
@Controller()
export class ExplainController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  @Route('POST /admin/explain-query', {
    capability: 'ADMIN',
    body: ExplainQueryDto,
    summary: 'Get the query plan and the cost of the first page',
    response: QueryPlanView,
  })
  async explain({ body: query }: HttpRequest<ExplainQueryDto>): Promise<QueryPlanView> {
    const { ns } = query;
    this.authorizer.checkRegionPin(ns, 'ADMIN');
    const { outcome } = await this.engine.read(
      { kind: 'explain', ns, query: queryRequest(ns, query) },
      readOptions({ ns }),
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'plan')
      throw new Error(`expected a query plan from the engine, got ${outcome.kind}`);
    const { index, rowsExpected, comparedPaths, buildingPaths, isAllowed, rowsRead, rowsReturned } =
      outcome.plan;
    return {
      index,
      rows_expected: rowsExpected,
      compared_paths: comparedPaths,
      building_paths: buildingPaths,
      allowed: isAllowed,
      rows_read: rowsRead,
      rows_returned: rowsReturned,
    };
  }
}
