import { Command } from 'commander';
import { createSigner } from 'fast-jwt';
import { OPERATIONS } from '#tokens';
import { type Terminal, UsageError } from '../terminal';
import { type Capability, commaList, joined, namespaces, operations, rejectRepetitions } from './capability';
import { durationSeconds, sizeBytes } from './duration';
import { type KeyOptions, mintingKey } from './signing-keys';

interface MintOptions extends KeyOptions {
  readonly ns?: string;
  readonly ops?: string;
  readonly roles?: string;
  readonly sub?: string;
  readonly ttl: string;
  readonly regions?: string;
  readonly jti?: string;
  readonly maxQps?: string;
  readonly maxBytes?: string;
}

const HELP = `
The token grants only the listed namespaces, operations and roles. Administration requires --ns admin://global --ops ADMIN.
--ns, --ops, --roles and --regions are repeatable. A --ttl without a unit is in seconds.
Only the token is printed to stdout. CAP_ISSUER and CAP_AUDIENCE, if set, become its iss and aud claims.

Examples:
  $ export CAP_KEY_ACTIVE="$(openssl rand -base64 32)"
  $ agentstate token mint --ns agent://production --ops PUT,GET,DELETE,WATCH --ttl 12h
  $ agentstate token mint --ns 'agent://team-*' --ops GET,WATCH --regions us-west-2,us-east-1
  $ agentstate token mint --roles reader --sub alice
  $ TOKEN="$(agentstate token mint --ns agent://production --ops GET)"
  $ curl -H "Authorization: Bearer $TOKEN" http://127.0.0.1:8080/v1/agent%3A%2F%2Fproduction/objects
`;

export function mintCommand(terminal: Terminal): Command {
  const command = new Command('mint')
    .description('sign a capability token')
    .option('--ns <namespaces>', 'namespaces, comma-separated; a trailing * matches a prefix', joined)
    .option('--ops <operations>', `operations, comma-separated: ${OPERATIONS.join(', ')}`, joined)
    .option(
      '--roles <roles>',
      'roles, comma-separated; in addition to --ns and --ops, or instead of them',
      joined,
    )
    .option('--sub <subject>', 'user or agent that holds the token; recorded as the author of its writes')
    .option('--ttl <time>', 'validity of the token: 3600, 30m, 12h or 7d', '1h')
    .option('--regions <regions>', 'valid only in these regions, comma-separated (default: any)', joined)
    .option('--jti <id>', 'id of the token, for logs, limits and revocation')
    .option('--max-qps <n>', 'maximum requests per second')
    .option('--max-bytes <size>', 'maximum size of a request body: 65536 or 64KiB')
    .option(
      '--key <base64>',
      'signing key (default: CAP_KEY_ACTIVE, which is safer: other users can see command lines)',
    )
    .option('--kid <id>', 'id of the key (default: CAP_KEY_ACTIVE_ID, or "active")')
    .addHelpText('after', HELP)
    .action((options: MintOptions) => {
      terminal.out(`${mint(options, terminal)}\n`);
    });
  return rejectRepetitions(command);
}

function mint(options: MintOptions, terminal: Terminal): string {
  const issuedAt = Math.floor(terminal.nowMs() / 1000);
  const { CAP_ISSUER: iss, CAP_AUDIENCE: aud } = terminal.environment;
  const { ns, ops, roles, sub } = options;
  if ((ns === undefined) !== (ops === undefined) || (ns ?? roles) === undefined)
    throw new UsageError('set --ns and --ops, or --roles. agentstate token mint --help shows examples.');
  const capability: Capability = {
    ...(ns !== undefined && { ns: namespaces(ns) }),
    ...(ops !== undefined && { ops: operations(ops) }),
    ...(roles !== undefined && { roles: commaList(roles, '--roles') }),
    ...(sub !== undefined && { sub }),
    iat: issuedAt,
    exp: issuedAt + durationSeconds(options.ttl, '--ttl'),
    ...(options.regions !== undefined && { regions: commaList(options.regions, '--regions') }),
    ...(options.maxBytes !== undefined && { max_bytes: sizeBytes(options.maxBytes, '--max-bytes') }),
    ...(options.maxQps !== undefined && { max_qps: wholeNumber(options.maxQps, '--max-qps') }),
    ...(options.jti !== undefined && { jti: options.jti }),
    ...(iss && { iss }),
    ...(aud && { aud }),
  };
  const { kid, secret } = mintingKey(options, terminal.environment);
  return createSigner({ algorithm: 'HS256', key: secret, kid })({ ...capability });
}

function wholeNumber(text: string, option: string): number {
  const value = Number(text);
  if (!/^[1-9]\d*$/.test(text) || !Number.isSafeInteger(value)) {
    throw new UsageError(
      `${option}: ${JSON.stringify(text)} is not a whole number of at least 1. Example: ${option} 100`,
    );
  }
  return value;
}
