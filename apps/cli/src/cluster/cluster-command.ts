import { Command } from 'commander';
import { type Terminal, UsageError } from '../terminal';
import { AdminClient } from './admin-client';
import { type RequestOptions as Options, CONNECTION_HELP, requestCommand, print } from './request-command';
import { type ClusterStatus, explainStatus } from './cluster-status';
import { jobsCommand } from './jobs-command';

const STATUS_HELP = `${CONNECTION_HELP}
LAG is the number of committed log entries that a member has not confirmed. Only the leader of the group reports it: "?"
means that there is none.
The exit code is 1 if no node responds, and 0 even if some nodes of the cluster are down.

Examples:
  $ agentstate cluster status
  $ agentstate cluster status --endpoint http://10.0.0.2:8080
  $ AGENTSTATE_TOKEN="$(agentstate token mint --ns admin://global --ops ADMIN)" agentstate cluster status
  $ agentstate cluster status --output json
`;
const REMOVE_HELP = `${CONNECTION_HELP}
The replicas of the node move to other nodes one at a time, then the node stops. It cannot return with its old identity.
To rejoin as a new member, start it with a new data folder and CLUSTER_JOIN.

--accept-data-loss is for a node whose disk is permanently lost, and cannot be undone. The namespaces of groups that need
the node for a quorum stay unavailable; see docs/operations/disaster-recovery.md.

Examples:
  $ agentstate cluster remove-node node-3
  $ agentstate cluster remove-node node-3 --endpoint http://10.0.0.2:8080
`;
const TRANSFER_HELP = `${CONNECTION_HELP}
The new leader must be an up-to-date voter of the group; otherwise the leader does not change.

Examples:
  $ agentstate cluster transfer-leader 1 node-2
  $ agentstate cluster transfer-leader 0 node-2 --output json
`;

const MOVE_HELP = `${CONNECTION_HELP}
The group must have the regions and replicas of the namespace. Clients can continue to read and write.
This also reverses a move of the balancer, whose steps agentstate cluster status shows.

Examples:
  $ agentstate cluster move-namespace agent://demo 2
`;

const ROUND_HELP = `${CONNECTION_HELP}
The round serves the queued erasures of all namespaces in the group, and doesn't count toward ERASURE_ROUNDS_PER_DAY.

Examples:
  $ agentstate cluster start-erasure-round agent://demo
`;

export function clusterCommand(terminal: Terminal): Command {
  return new Command('cluster')
    .description('show and change a running cluster')
    .addCommand(statusCommand(terminal))
    .addCommand(jobsCommand(terminal))
    .addCommand(removeCommand(terminal))
    .addCommand(transferCommand(terminal))
    .addCommand(moveCommand(terminal))
    .addCommand(roundCommand(terminal));
}

function statusCommand(terminal: Terminal): Command {
  return requestCommand('status', STATUS_HELP)
    .description('show nodes, groups, leaders and replication lag')
    .action(async (options: Options) => {
      const status = (await new AdminClient(options, terminal).send(
        'GET',
        '/admin/cluster',
      )) as ClusterStatus;
      print(terminal, options, status, explainStatus(status));
    });
}

function removeCommand(terminal: Terminal): Command {
  return requestCommand('remove-node', REMOVE_HELP)
    .description('remove a node from the cluster')
    .argument('<node>', 'NODE_ID of the node')
    .option('--accept-data-loss', 'remove a lost node at once, and give up its replicas')
    .action(async (node: string, options: Options & { readonly acceptDataLoss?: true }) => {
      const query = options.acceptDataLoss ? '?accept_data_loss=true' : '';
      const path = `/admin/cluster/nodes/${encodeURIComponent(node)}${query}`;
      const removed = await new AdminClient(options, terminal).send('DELETE', path);
      print(
        terminal,
        options,
        removed,
        `removing ${node}; agentstate cluster status lists it until the removal is complete\n`,
      );
    });
}

function transferCommand(terminal: Terminal): Command {
  return requestCommand('transfer-leader', TRANSFER_HELP)
    .description('transfer the leadership of a group')
    .argument('<group>', 'number of the group, as shown by status')
    .argument('<node>', 'NODE_ID of the new leader')
    .action(async (group: string, node: string, options: Options) => {
      const body = { group_id: groupNumber(group, 'transfer-leader 1 node-2'), node_id: node };
      const transfer = await new AdminClient(options, terminal).send(
        'POST',
        '/admin/cluster/transfer-leader',
        body,
      );
      print(
        terminal,
        options,
        transfer,
        `transferring group ${group} to ${node}; agentstate cluster status shows the current leader\n`,
      );
    });
}

function roundCommand(terminal: Terminal): Command {
  return requestCommand('start-erasure-round', ROUND_HELP)
    .description('rewrite files for queued erasures at once')
    .argument('<namespace>', 'name of a namespace in the group')
    .action(async (ns: string, options: Options) => {
      const round = await new AdminClient(options, terminal).send(
        'POST',
        '/admin/cluster/start-erasure-round',
        { ns },
      );
      print(
        terminal,
        options,
        round,
        `requested a round; agentstate erasure ${ns} <id> shows the progress\n`,
      );
    });
}

function moveCommand(terminal: Terminal): Command {
  return requestCommand('move-namespace', MOVE_HELP)
    .description('move a namespace to another group')
    .argument('<namespace>', 'name of the namespace')
    .argument('<group>', 'number of the group, as shown by status')
    .action(async (ns: string, group: string, options: Options) => {
      const body = { ns, group_id: groupNumber(group, 'move-namespace agent://demo 2') };
      const move = await new AdminClient(options, terminal).send(
        'POST',
        '/admin/cluster/move-namespace',
        body,
      );
      print(terminal, options, move, `moving ${ns} to group ${group}\n`);
    });
}

function groupNumber(text: string, example: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw new UsageError(`${JSON.stringify(text)} is not a group number. Example: ${example}`);
}
