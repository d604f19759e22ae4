import { Body, Controller, Delete, Get, HttpCode, Put, Req } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { pathParameter } from '../../http/identifiers';
import { Describe } from '../openapi';
import { BODY_ERRORS } from '../requests/parameters';
import { SearchSettingsDto } from '../search/search-settings.dto';
import { NamespaceSettingsDto } from './namespace-settings.dto';
import { NamespaceView } from './namespace.view';
import { NamespacesService } from './namespaces.service';

@ApiTags('admin')
@Controller('admin/namespaces')
export class NamespacesController {
  constructor(private readonly namespaces: NamespacesService) {}

  @Get()
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'List the configured namespaces by name',
    path: [],
    status: 200,
    response: NamespaceView,
    isArray: true,
  })
  list(): Promise<NamespaceView[]> {
    return this.namespaces.list();
  }

  @Get(':ns')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Get the settings and the placement of a namespace',
    status: 200,
    response: NamespaceView,
    errors: ['not_found'],
  })
  get(@Req() request: FastifyRequest): Promise<NamespaceView> {
    return this.namespaces.get(pathParameter(request.params, 'ns'));
  }

  @Put(':ns')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary:
      'Replace the settings of a namespace: region pin, replicas, limits, retention, indexes and search. Omitted settings return to their defaults. Existing data moves to the new placement',
    status: 200,
    response: NamespaceView,
    errors: ['conflict', 'not_ready', ...BODY_ERRORS],
  })
  set(@Body() settings: NamespaceSettingsDto, @Req() request: FastifyRequest): Promise<NamespaceView> {
    return this.namespaces.set(pathParameter(request.params, 'ns'), settings);
  }

  @Put(':ns/search')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Replace the searchable fields of a namespace, and keep its other settings',
    status: 200,
    response: NamespaceView,
    errors: ['conflict', 'not_ready', ...BODY_ERRORS],
  })
  setSearch(@Body() search: SearchSettingsDto, @Req() request: FastifyRequest): Promise<NamespaceView> {
    return this.namespaces.setSearch(pathParameter(request.params, 'ns'), search);
  }

  @Delete(':ns')
  @HttpCode(204)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Delete the settings of a namespace; its data moves to the default placement',
    status: 204,
    errors: ['not_found', 'conflict'],
  })
  remove(@Req() request: FastifyRequest): Promise<void> {
    return this.namespaces.remove(pathParameter(request.params, 'ns'));
  }
}
