import { Body, Controller, Delete, Get, HttpCode, Post, Req } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { pathParameter } from '../../http/identifiers';
import { Describe } from '../openapi';
import { BODY_ERRORS } from '../requests/parameters';
import { MoveNamespaceDto, NewNodeDto, TransferLeaderDto } from './cluster-requests.dto';
import { ClusterService } from './cluster.service';
import { ClusterView, NewNodeView, RemovedNodeView, TransferView } from './cluster.view';

@ApiTags('admin')
@Controller('admin/cluster')
export class ClusterController {
  constructor(private readonly cluster: ClusterService) {}

  @Get()
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Get the nodes and groups of the cluster, as seen by this node',
    path: [],
    status: 200,
    response: ClusterView,
  })
  view(): Promise<ClusterView> {
    return this.cluster.view();
  }

  @Post('nodes')
  @HttpCode(200)
  @RouteConfig({ capability: 'ADMIN', emptyBody: {} })
  @Describe({
    summary:
      'Get the environment variables that a new node needs to join; changes nothing, because nodes join automatically',
    path: [],
    status: 200,
    response: NewNodeView,
    errors: ['conflict', ...BODY_ERRORS],
  })
  newNode(@Body() node: NewNodeDto): Promise<NewNodeView> {
    return this.cluster.newNode(node);
  }

  @Delete('nodes/:node_id')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Start removing a node: its replicas move to other nodes one at a time, then it stops',
    path: [{ name: 'node_id', description: 'Name of the node', example: 'node-3' }],
    status: 200,
    response: RemovedNodeView,
    errors: ['not_found', 'conflict'],
  })
  removeNode(@Req() request: FastifyRequest): Promise<RemovedNodeView> {
    return this.cluster.removeNode(pathParameter(request.params, 'node_id'));
  }

  @Post('move-namespace')
  @HttpCode(200)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Start moving a namespace to another group of its placement; returns before the move completes',
    path: [],
    status: 200,
    response: MoveNamespaceDto,
    errors: ['conflict', ...BODY_ERRORS],
  })
  moveNamespace(@Body() move: MoveNamespaceDto): Promise<MoveNamespaceDto> {
    return this.cluster.moveNamespace(move);
  }

  @Post('transfer-leader')
  @HttpCode(200)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary:
      'Start transferring the leadership of a group to another voter; returns before the transfer completes',
    path: [],
    status: 200,
    response: TransferView,
    errors: ['not_found', ...BODY_ERRORS],
  })
  transferLeader(@Body() transfer: TransferLeaderDto): Promise<TransferView> {
    return this.cluster.transferLeader(transfer);
  }
}
