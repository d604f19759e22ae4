import { type Command, Option } from 'commander';
import {
  ApiError,
  AuthenticationError,
  CertificateError,
  Client,
  type ClientOptions,
  ConfigurationError,
  ConnectionError,
  PermissionDeniedError,
  ProtocolError,
  ResyncRequired,
  type RetryOptions,
} from '#client';
import { oneLine } from '../printable';
import { CommandFailure, type Terminal, UsageError } from '../terminal';

/** Options of all client commands. */
export interface ConnectionOptions {
  readonly endpoint?: string;
  readonly token?: string;
  readonly actor?: string;
  readonly output?: 'table' | 'json';
}

const DEFAULT_ENDPOINT = 'http://127.0.0.1:8080';
/** Fewer retries than the client's default, because a person is waiting; still enough to outlast an election. */
const RETRY = { maxRetries: 6 };

export function withEndpointOptions(command: Command): Command {
  return command
    .option(
      '--endpoint <url>',
      `URL of a node; separate several with commas (default: AGENTSTATE_ENDPOINT, or ${DEFAULT_ENDPOINT})`,
    )
    .option(
      '--token <token>',
      'capability token (default: AGENTSTATE_TOKEN, which is safer: other users can see command lines)',
    )
    .option('--actor <name>', 'author of changes on a server without keys (default: AGENTSTATE_ACTOR)');
}

export function withConnectionOptions(command: Command): Command {
  return withEndpointOptions(command).addOption(
    new Option(
      '--output <format>',
      'output format (default: table on a terminal, otherwise JSON lines)',
    ).choices(['table', 'json']),
  );
}

/** Whether to print in a format for people. */
export const forPeople = ({ output }: ConnectionOptions, terminal: Terminal): boolean =>
  output === undefined ? terminal.isInteractive === true : output === 'table';

/** Request settings that differ from the defaults. */
export interface RequestOverrides {
  readonly retry?: RetryOptions;
  /** Timeout of one attempt in milliseconds. */
  readonly timeoutMs?: number;
  readonly fetch?: typeof fetch;
  /** Returns advice for an error; `undefined` selects the default advice. */
  readonly advice?: (error: ApiError) => string | undefined;
}

export function clientOptionsOf(
  { endpoint, token, actor }: ConnectionOptions,
  { environment }: Terminal,
): ClientOptions & { readonly endpoints: string } {
  return {
    endpoints: endpoint ?? (environment['AGENTSTATE_ENDPOINT'] || DEFAULT_ENDPOINT),
    token: token ?? (environment['AGENTSTATE_TOKEN'] || environment['AGENTSTATE_API_KEY'] || null),
    actor: actor ?? environment['AGENTSTATE_ACTOR'],
    retry: RETRY,
    exactNumbers: true,
  };
}

/** Runs `work` with a client. Errors are converted into messages that name the next step. */
export async function withClient<Result>(
  options: ConnectionOptions,
  terminal: Terminal,
  work: (client: Client) => Promise<Result>,
  { advice, ...settings }: RequestOverrides = {},
): Promise<Result> {
  const connection = clientOptionsOf(options, terminal);
  try {
    return await work(new Client({ ...connection, ...settings, warn: (text) => terminal.err(`${text}\n`) }));
  } catch (error) {
    throw cliErrorOf(error, connection.endpoints, advice);
  }
}

function cliErrorOf(error: unknown, where: string, advice: RequestOverrides['advice']): unknown {
  if (error instanceof ConfigurationError)
    return new UsageError(`${error.message}. See --endpoint and --token.`);
  if (error instanceof CertificateError) return new CommandFailure(error.message);
  if (error instanceof ConnectionError) {
    return new CommandFailure(
      `${error.message}. Is the node running? Start one with npm start or agentstate serve. To use another node, set --endpoint http://host:port or AGENTSTATE_ENDPOINT.`,
      { cause: error },
    );
  }
  if (error instanceof ProtocolError) return new CommandFailure(`${error.message} (endpoint ${where})`);
  if (error instanceof ResyncRequired) {
    const { reason, position } = error;
    return new CommandFailure(
      reason === 'overflow'
        ? `the output was read too slowly. Continue with --after ${position}; no change is lost.`
        : `the history after ${position} is no longer available. Use --initial to start from the current state.`,
    );
  }
  if (!(error instanceof ApiError)) return error;
  const { code, problem } = error;
  if (code === '' && [502, 503, 504].includes(error.status))
    return new CommandFailure(
      `${where} responded with ${error.status}: the gateway reached no node. Check the endpoint, and that the nodes are running.`,
    );
  if (code === '')
    return new CommandFailure(
      `${where} responded with ${error.status}, but is not an AgentState node. Check the endpoint.`,
    );
  const fields = (problem.errors ?? [])
    .map(({ field, reason }) => `\n  ${oneLine(`${field}: ${reason}`)}`)
    .join('');
  return new CommandFailure(
    `${oneLine(problem.detail ?? '')} (${code})${fields}${advice?.(error) ?? adviceFor(error)}`,
  );
}

/** Explains how to create a token with these permissions. */
export const tokenAdvice = (grants: string): string =>
  '\nSet a token with --token or AGENTSTATE_TOKEN. To create one with the signing key of the nodes:\n' +
  `  AGENTSTATE_TOKEN="$(agentstate token mint ${grants})"`;

function adviceFor(error: ApiError): string {
  const { code, problem } = error;
  if (error instanceof AuthenticationError || error instanceof PermissionDeniedError) {
    return tokenAdvice('--ns agent://demo --ops PUT,GET,DELETE,WATCH,LEASE');
  }
  switch (code) {
    case 'precondition_failed':
      return `\nThe current version is ${problem.current_commit_seq ?? 'unknown'} (0: the object does not exist). Read the object, merge, and try again.`;
    case 'lease_held':
      return `\n${oneLine(problem.owner ?? 'Another owner')} holds it until ${problem.expires_at ?? 'it is released'}.`;
    case 'region_not_allowed':
      return `\nUse a node in ${problem.allowed_regions?.join(' or ') ?? 'another region'} with --endpoint.`;
    case 'no_leader':
      if ('given_up_group' in problem) return '';
      return '\nRetry in a few seconds. If the error persists, too few nodes are running: see agentstate cluster status.';
    case 'not_ready':
    case 'draining':
      return '\nUse another node with --endpoint.';
    case 'timeout':
      return '\nThe request may have succeeded. Read the object before you retry.';
    default:
      return '';
  }
}
