import { Controller } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { ReadParameters } from '../requests/parameters';
import { sendPage } from '../responses/responses';
import { HitView, SearchDto } from './search.dto';
import { SearchService } from './search.service';

@ApiTags('objects')
@Controller()
export class SearchController {
  constructor(private readonly searches: SearchService) {}

  @Route('POST /v1/:ns/search', {
    capability: 'GET',
    metric: 'search',
    body: SearchDto,
    query: ReadParameters,
    summary: 'Search objects by text, by vector, or by both',
    response: HitView,
    isArray: true,
    errors: ['not_ready', 'overloaded', 'storage_full'],
  })
  async search(request: HttpRequest<SearchDto, ReadParameters>, reply: FastifyReply): Promise<void> {
    sendPage(reply, await this.searches.search(request.access, request.body, request.query));
  }
}
