import { Body, Controller, Post, Query, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { accessOf } from '../../auth';
import { Describe } from '../openapi';
import { BODY_ERRORS, ReadParameters } from '../requests/parameters';
import { sendPage } from '../responses/responses';
import { HitView, SearchDto } from './search.dto';
import { SearchService } from './search.service';

@ApiTags('objects')
@Controller('v1/:ns')
export class SearchController {
  constructor(private readonly searches: SearchService) {}

  @Post('search')
  @RouteConfig({ capability: 'GET', operation: 'search' })
  @Describe({
    summary: 'Search objects by text, by vector, or by both',
    status: 200,
    response: HitView,
    isArray: true,
    errors: [...BODY_ERRORS, 'not_ready', 'overloaded', 'storage_full'],
  })
  async search(
    @Body() search: SearchDto,
    @Query() parameters: ReadParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    sendPage(reply, await this.searches.search(accessOf(request).ns, search, parameters));
  }
}
