import { Inject, Injectable } from '@nestjs/common';
import { StateError, groupId } from '#contracts';
import { shardOf, type Engine } from '#replication';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { ENGINE } from '../../replication';
import type {
  MoveNamespaceDto,
  NamespaceNameDto,
  NewNodeDto,
  TransferLeaderDto,
} from './cluster-requests.dto';
import { clusterResponse } from './cluster-response';
import type {
  ClusterView,
  NewNodeView,
  RemovedNodeView,
  ErasureRoundView,
  TransferView,
} from './cluster.view';

const HOW_TO_JOIN =
  'Start the new node with these variables. Copy the variables listed in same_as_here from an existing node, and set ' +
  'NODE_ID, REGION, DATA_DIR and PEER_HOST (an address that the other nodes can reach) for the new one. It joins ' +
  'automatically; this request changed nothing.';
const HOW_TO_GROW =
  'This is a single node without a peer port. Restart it with a CLUSTER_SECRET and with CLUSTER_NODES listing itself ' +
  'and the new node (node-1=host:7400@region,node-2=host:7400@region). It keeps its data.';

/** Handles the operator's requests to the cluster. */
@Injectable()
export class ClusterService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
  ) {}

  async view(): Promise<ClusterView> {
    return clusterResponse(await this.engine.cluster.view(), this.config);
  }

  /** Returns the environment variables for a new node. Nodes join on their own with the cluster secret. */
  async newNode({ node_id: node, region }: NewNodeDto): Promise<NewNodeView> {
    const nodes = (await this.engine.cluster.view()).nodes.filter(({ name }) => shardOf(name) === 0);
    const { clusterNodes, clusterJoin, peerTls } = this.config;
    if (nodes.length <= 1 && clusterNodes.length <= 1 && clusterJoin.length === 0) {
      throw new StateError('conflict', HOW_TO_GROW);
    }
    const present = nodes.filter(({ state }) => state === 'active');
    if (present.some(({ name, alive }) => alive && name === node)) {
      throw new StateError('conflict', `A node named ${node} is already running. Choose another node_id.`);
    }
    return {
      node_id: node ?? null,
      environment: {
        ...(node && { NODE_ID: node }),
        ...(region && { REGION: region }),
        CLUSTER_JOIN: present
          .map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`)
          .join(),
      },
      same_as_here:
        peerTls === undefined ? ['CLUSTER_SECRET'] : ['CLUSTER_SECRET', 'PEER_TLS_CLIENT_CA_PATH'],
      detail: HOW_TO_JOIN,
    };
  }

  async removeNode(name: string, acceptsDataLoss: boolean): Promise<RemovedNodeView> {
    const { cluster } = this.engine;
    const { state } = await (acceptsDataLoss ? cluster.giveUpNode(name) : cluster.removeNode(name));
    return { node_id: name, state };
  }

  async moveNamespace(move: MoveNamespaceDto): Promise<MoveNamespaceDto> {
    await this.engine.namespaces.move(move.ns, groupId(move.group_id));
    return move;
  }

  async startErasureRound({ ns }: NamespaceNameDto): Promise<ErasureRoundView> {
    return { ns, group_id: await this.engine.startErasureRound(ns) };
  }

  async transferLeader({ group_id: group, node_id: node }: TransferLeaderDto): Promise<TransferView> {
    await this.engine.cluster.transferLeader(groupId(group), node);
    return { group_id: group, node_id: node };
  }
}
