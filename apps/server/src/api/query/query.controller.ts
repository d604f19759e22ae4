import { Controller, Post, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ObjectView } from '../objects/object.view';
import { Describe } from '../openapi';
import { BODY_ERRORS } from '../requests/parameters';
import { QueryDto, QueryParameters } from './query.dto';
import { QueryService } from './query.service';

@ApiTags('objects')
@Controller('v1/:ns')
export class QueryController {
  constructor(private readonly queries: QueryService) {}

  @Post('query')
  @RouteConfig({ capability: 'GET', operation: 'query' })
  @Describe({
    summary: 'Query objects by tags, type, id prefix and values in the body (where)',
    status: 200,
    response: ObjectView,
    isArray: true,
    body: QueryDto,
    query: QueryParameters,
    errors: BODY_ERRORS,
  })
  query(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.queries.query(request, reply);
  }
}
