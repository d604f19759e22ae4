import { Controller } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { NoParameters } from '../requests/parameters';
import { SearchSettingsDto } from '../search/search-settings.dto';
import { DeleteSettingsParameters, NamespaceSettingsDto } from './namespace-settings.dto';
import { NamespaceView } from './namespace.view';
import { NamespacesService } from './namespaces.service';
import { ReopeningView } from './reopening.view';

@ApiTags('admin')
@Controller()
export class NamespacesController {
  constructor(private readonly namespaces: NamespacesService) {}

  @Route('GET /admin/namespaces', {
    capability: 'ADMIN',
    summary: 'List the configured namespaces and patterns by name',
    response: NamespaceView,
    isArray: true,
  })
  list(): Promise<NamespaceView[]> {
    return this.namespaces.list();
  }

  @Route('GET /admin/namespaces/:ns', {
    capability: 'ADMIN',
    summary: 'Get the settings and the placement of a namespace or a pattern',
    response: NamespaceView,
    errors: ['not_found'],
  })
  get(request: HttpRequest): Promise<NamespaceView> {
    return this.namespaces.get(pathParameter(request.params, 'ns'));
  }

  @Route('PUT /admin/namespaces/:ns', {
    capability: 'ADMIN',
    body: NamespaceSettingsDto,
    summary:
      'Replace the settings of a namespace, or of a pattern such as t/eu/*: region pin, replicas, limits, retention, indexes and search. Omitted settings return to their defaults. Existing data moves to the new placement',
    response: NamespaceView,
    errors: ['conflict', 'not_ready'],
  })
  set(request: HttpRequest<NamespaceSettingsDto>): Promise<NamespaceView> {
    return this.namespaces.set(pathParameter(request.params, 'ns'), request.body);
  }

  @Route('PUT /admin/namespaces/:ns/search', {
    capability: 'ADMIN',
    body: SearchSettingsDto,
    summary: 'Replace the searchable fields of a namespace, and keep its other settings',
    response: NamespaceView,
    errors: ['conflict', 'not_ready'],
  })
  setSearch(request: HttpRequest<SearchSettingsDto>): Promise<NamespaceView> {
    return this.namespaces.setSearch(pathParameter(request.params, 'ns'), request.body);
  }

  @Route('POST /admin/namespaces/:ns/reopen', {
    capability: 'ADMIN',
    query: NoParameters,
    summary:
      'Make the names of groups that were given up usable again, empty and with their settings. Takes a namespace or a pattern',
    response: ReopeningView,
    errors: ['conflict'],
  })
  reopen(request: HttpRequest): Promise<ReopeningView> {
    return this.namespaces.reopen(pathParameter(request.params, 'ns'));
  }

  @Route('DELETE /admin/namespaces/:ns', {
    capability: 'ADMIN',
    query: DeleteSettingsParameters,
    addedParameters: ['confirm'],
    summary:
      'Delete the settings of a namespace or a pattern; its data moves to the placement of the enclosing patterns, or the default one',
    status: 204,
    errors: ['not_found', 'conflict'],
  })
  async remove(request: HttpRequest<unknown, DeleteSettingsParameters>, reply: FastifyReply): Promise<void> {
    await this.namespaces.remove(pathParameter(request.params, 'ns'), request.query.confirm === 'true');
    reply.code(204).send();
  }
}
