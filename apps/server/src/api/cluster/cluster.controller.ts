import { Controller } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import { pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import {
  MoveNamespaceDto,
  NamespaceNameDto,
  NewNodeDto,
  RemovalParameters,
  TransferLeaderDto,
} from './cluster-requests.dto';
import { ClusterService } from './cluster.service';
import { ClusterView, NewNodeView, RemovedNodeView, ErasureRoundView, TransferView } from './cluster.view';

@ApiTags('admin')
@Controller()
export class ClusterController {
  constructor(private readonly cluster: ClusterService) {}

  @Route('GET /admin/cluster', {
    capability: 'ADMIN',
    summary: 'Get the nodes and groups of the cluster, as seen by this node',
    response: ClusterView,
  })
  view(): Promise<ClusterView> {
    return this.cluster.view();
  }

  @Route('POST /admin/cluster/nodes', {
    capability: 'ADMIN',
    emptyBody: {},
    body: NewNodeDto,
    summary:
      'Get the environment variables that a new node needs to join; changes nothing, because nodes join automatically',
    response: NewNodeView,
    errors: ['conflict'],
  })
  newNode(request: HttpRequest<NewNodeDto>): Promise<NewNodeView> {
    return this.cluster.newNode(request.body);
  }

  @Route('DELETE /admin/cluster/nodes/:node_id', {
    capability: 'ADMIN',
    summary: 'Start removing a node: its replicas move to other nodes one at a time, then it stops',
    path: [{ name: 'node_id', description: 'Name of the node', example: 'node-3' }],
    query: RemovalParameters,
    response: RemovedNodeView,
    errors: ['not_found', 'conflict'],
  })
  removeNode(request: HttpRequest<unknown, RemovalParameters>): Promise<RemovedNodeView> {
    return this.cluster.removeNode(
      pathParameter(request.params, 'node_id'),
      request.query.accept_data_loss === 'true',
    );
  }

  @Route('POST /admin/cluster/move-namespace', {
    capability: 'ADMIN',
    body: MoveNamespaceDto,
    summary: 'Start moving a namespace to another group of its placement; returns before the move completes',
    response: MoveNamespaceDto,
    errors: ['conflict'],
  })
  moveNamespace(request: HttpRequest<MoveNamespaceDto>): Promise<MoveNamespaceDto> {
    return this.cluster.moveNamespace(request.body);
  }

  @Route('POST /admin/cluster/start-erasure-round', {
    capability: 'ADMIN',
    body: NamespaceNameDto,
    summary:
      "Start a round for the queued erasures of a namespace's group; returns before the round completes",
    response: ErasureRoundView,
    errors: ['not_ready'],
  })
  startErasureRound(request: HttpRequest<NamespaceNameDto>): Promise<ErasureRoundView> {
    return this.cluster.startErasureRound(request.body);
  }

  @Route('POST /admin/cluster/transfer-leader', {
    capability: 'ADMIN',
    body: TransferLeaderDto,
    summary:
      'Start transferring the leadership of a group to another voter; returns before the transfer completes',
    response: TransferView,
    errors: ['not_found'],
  })
  transferLeader(request: HttpRequest<TransferLeaderDto>): Promise<TransferView> {
    return this.cluster.transferLeader(request.body);
  }
}
