import { Command } from 'commander';
import { type ConnectionOptions, withClient, withEndpointOptions } from '../client/connection';
import type { Terminal } from '../terminal';
import { commaList, joined, namespaces, operations, rejectRepetitions } from './capability';
import { durationSeconds } from './duration';

type DeriveOptions = ConnectionOptions & Partial<Record<'ns' | 'ops' | 'regions' | 'ttl', string>>;

const HELP = `
Narrows --token or AGENTSTATE_TOKEN; omitted limits are inherited. No signing key is needed.
Only a token of an identity provider needs a request to a node.

Examples:
  $ agentstate token derive --ns agent://team/research --ops GET,WATCH --ttl 10m
`;

export function deriveCommand(terminal: Terminal): Command {
  const command = withEndpointOptions(new Command('derive'))
    .description('derive a token with fewer permissions from another one')
    .option(
      '--ns <namespaces>',
      'only these namespaces, comma-separated; a trailing * matches a prefix',
      joined,
    )
    .option('--ops <operations>', 'only these operations, comma-separated', joined)
    .option('--regions <regions>', 'only these regions, comma-separated', joined)
    .option('--ttl <time>', 'validity of the token: 3600, 30m, 12h or 7d')
    .addHelpText('after', HELP)
    .action(async ({ ns, ops, regions, ttl, ...connection }: DeriveOptions) => {
      const limits = {
        ...(ns !== undefined && { ns: namespaces(ns) }),
        ...(ops !== undefined && { ops: operations(ops) }),
        ...(regions !== undefined && { regions: commaList(regions, '--regions') }),
        ...(ttl !== undefined && { ttlSeconds: durationSeconds(ttl, '--ttl') }),
      };
      terminal.out(`${await withClient(connection, terminal, (client) => client.deriveToken(limits))}\n`);
    });
  return rejectRepetitions(command);
}
