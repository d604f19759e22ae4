import { Command, Option } from 'commander';
import { ApiError } from '#client';
import { unquoted } from '#contracts';
import { parseIssuers } from '#tokens';
import { withClient } from '../client/connection';
import { readInput } from '../input';
import { oneLine } from '../printable';
import { type Terminal, CommandFailure } from '../terminal';
import { deriveCommand } from './derive-command';
import { explainToken, type InspectedToken, readToken } from './inspected-token';
import { mintCommand } from './mint-command';
import { revocationsCommand, revokeCommand, unrevokeCommand } from './revoke-commands';
import { describeEmptyKeyFile, type KeyOptions, signingKeys, variable } from './signing-keys';

export function tokenCommand(terminal: Terminal): Command {
  return new Command('token')
    .description('create, inspect and revoke tokens')
    .addCommand(mintCommand(terminal))
    .addCommand(deriveCommand(terminal))
    .addCommand(inspectCommand(terminal))
    .addCommand(revokeCommand(terminal))
    .addCommand(unrevokeCommand(terminal))
    .addCommand(revocationsCommand(terminal));
}

interface InspectOptions extends KeyOptions {
  readonly output: 'text' | 'json';
  readonly endpoint?: string;
}

const HELP = `
Verifies the signature if the key is available: CAP_KEY_ACTIVE, CAP_KEY_NEXT, or --key.
With OIDC_ISSUERS or OIDC_ISSUERS_FILE, it fetches the keys of the token's provider and applies the rules to its claims.
A note explains each rule that gives the token nothing.
With --endpoint, a node checks the token instead, including its roles and revocations.
The exit code is 1 if the command finds a reason for which a server would reject the token.

Examples:
  $ agentstate token inspect "$TOKEN"
  $ echo "$TOKEN" | agentstate token inspect -
  $ OIDC_ISSUERS_FILE=issuers.json agentstate token inspect "$TOKEN"
  $ agentstate token inspect --endpoint http://127.0.0.1:8080 "$TOKEN"
  $ agentstate token inspect --output json "$TOKEN"
`;

/** A node doesn't reveal its rules. */
const NO_ROLE =
  'No rule gives a role. To see the reasons, set OIDC_ISSUERS as on the nodes, and omit --endpoint.';

function inspectCommand(terminal: Terminal): Command {
  return new Command('inspect')
    .description('show the permissions of a token and check its validity')
    .argument('<token>', 'the token, or - for standard input')
    .addOption(new Option('--output <format>', 'output format').choices(['text', 'json']).default('text'))
    .option('--key <base64>', 'verify the signature with this key')
    .option('--kid <id>', 'id of that key')
    .option('--endpoint <url>', 'URL of a node that checks the token')
    .addHelpText('after', HELP)
    .action(async (argument: string, options: InspectOptions) => {
      const text = unquoted(argument === '-' ? await readInput('-') : argument);
      const token = await (options.endpoint === undefined ? checkHere : checkAtNode)(text, options, terminal);
      terminal.out(
        options.output === 'json'
          ? `${JSON.stringify(token, null, 2)}\n`
          : explainToken(token, terminal.nowMs()),
      );
      if (token.problems.length > 0)
        throw new CommandFailure(`a server would reject this token: ${oneLine(token.problems.join(' '))}`);
    });
}

function checkHere(text: string, options: InspectOptions, terminal: Terminal): Promise<InspectedToken> {
  const issuers = variable(terminal.environment, 'OIDC_ISSUERS');
  const keys = [...signingKeys(options, terminal.environment)];
  const emptyFile = keys.length === 0 ? describeEmptyKeyFile(terminal.environment) : undefined;
  if (emptyFile !== undefined) terminal.err(`${emptyFile}\n`);
  return readToken(text, keys, issuers === undefined ? [] : parseIssuers(issuers), terminal.nowMs());
}

async function checkAtNode(
  token: string,
  { endpoint }: InspectOptions,
  terminal: Terminal,
): Promise<InspectedToken> {
  const local = await readToken(token, [], [], terminal.nowMs());
  return withClient<InspectedToken>({ endpoint, token }, terminal, async (client) => {
    try {
      const { json } = await client.request('GET', '/v1/token');
      const { id, sub, roles, grants, expires_at: end } = json as InspectedToken & { expires_at: string };
      const notes = local.header['alg'] !== 'HS256' && !roles?.length ? [NO_ROLE] : undefined;
      // An open server checks no tokens.
      return id === undefined
        ? local
        : {
            ...local,
            notes,
            id,
            sub,
            roles,
            grants,
            exp: Date.parse(end) / 1_000,
            signature: 'good',
            problems: [],
          };
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 401) throw error;
      return { ...local, problems: [error.message] };
    }
  });
}
