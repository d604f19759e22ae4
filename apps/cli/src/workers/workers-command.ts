import { Command } from 'commander';
import type { Client } from '#client';
import { LIMITS } from '#contracts';
import { type GrantJson, grantOf, isNamespacePattern, narrowed } from '#tokens';
import {
  clientOptionsOf,
  type ConnectionOptions,
  withClient,
  withEndpointOptions,
} from '../client/connection';
import { CommandFailure, ExitCode, type Terminal, UsageError } from '../terminal';
import { durationSeconds } from '../token/duration';
import { withoutSecrets } from './child-environment';
import { Launcher } from './launcher';
import { Permits } from './permits';

interface WorkersOptions extends ConnectionOptions {
  readonly max: string;
  readonly idleSeconds: string;
  readonly lingerSeconds: string;
  readonly tokenSeconds: string;
  readonly agent?: readonly string[];
  readonly grant?: readonly string[];
}

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
/** The launcher stops this long before its own token expires, or after three quarters of a shorter time. */
const EXPIRY_MARGIN_MS = 60_000;
const LONGEST_TIMER_MS = 2 ** 31 - 1;

const HELP = `
Starts the command once for each matching namespace that has due runs. The command is the unchanged worker of a pool.
It gets AGENTSTATE_TENANT, and in AGENTSTATE_TOKEN a token for only that namespace, so the server refuses all others.
That guards against mistakes; it is no sandbox for hostile code.

The token of the launcher needs GET, PUT and LEASE. A signal lets the running runs finish; a second one does not.

Examples:
  $ agentstate workers 't/*' --max 16 -- python worker.py
  $ agentstate workers 't/*' --agent chat --grant knowledge -- node worker.mjs
`;

const collected = (value: string, earlier: readonly string[] = []): readonly string[] => [...earlier, value];

export function workersCommand(terminal: Terminal): Command {
  return withEndpointOptions(new Command('workers'))
    .description('run one worker process for each tenant that has work')
    .argument('<pattern>', "the namespaces of the tenants, such as 't/*'")
    .argument('<command...>', 'the worker and its arguments, after --')
    .option('--max <processes>', 'the most processes at once', '16')
    .option(
      '--agent <name>',
      "an agent whose runs count as work; repeatable; '' means the runs without one (default: all runs)",
      collected,
    )
    .option('--idle-seconds <time>', 'a process ends after this time without a running run', '90')
    .option(
      '--linger-seconds <time>',
      'the least time between the last run of a process and its SIGTERM',
      '2',
    )
    .option(
      '--grant <namespace>',
      'a further namespace or pattern for the token of each process; repeatable',
      collected,
    )
    .option(
      '--token-seconds <time>',
      'validity of those tokens; a process is replaced after half of it',
      '1d',
    )
    .addHelpText('after', HELP)
    .action((pattern: string, command: string[], options: WorkersOptions) =>
      launch(pattern, command, options, terminal),
    );
}

async function launch(
  pattern: string,
  command: readonly string[],
  options: WorkersOptions,
  terminal: Terminal,
): Promise<void> {
  const { agent, grant: grants = [] } = options;
  for (const name of [pattern, ...grants])
    if (!isNamespacePattern(name))
      throw new UsageError(`${JSON.stringify(name)} is not a namespace or a pattern. Example: 't/*'`);
  const whole = grants.find((grant) => grant.endsWith('*') && pattern.startsWith(grant.slice(0, -1)));
  if (whole !== undefined)
    throw new UsageError(
      `--grant: ${whole} would give each process all tenants. Name only the shared namespaces.`,
    );
  const max = Number(options.max);
  if (!Number.isInteger(max) || max < 1 || max > LIMITS.runPermits)
    throw new UsageError(
      `--max: ${JSON.stringify(options.max)} is not a whole number from 1 to ${LIMITS.runPermits}.`,
    );
  const idleMs = durationSeconds(options.idleSeconds, '--idle-seconds', 0) * 1_000;
  const lingerMs = durationSeconds(options.lingerSeconds, '--linger-seconds', 0) * 1_000;
  const tokenSeconds = durationSeconds(options.tokenSeconds, '--token-seconds');
  if (tokenSeconds > LIMITS.leaseMaxSeconds) throw new UsageError('--token-seconds: the limit is 1d.');

  const { endpoints, token } = clientOptionsOf(options, terminal);
  const environment = {
    // A signal would drop the output that Python buffers for a pipe.
    PYTHONUNBUFFERED: '1',
    ...withoutSecrets(terminal.environment, typeof token === 'string' ? token : ''),
    AGENTSTATE_ENDPOINT: endpoints,
  };
  await withClient(options, terminal, async (client) => {
    const expiresMs = await checkToken(client, grants);
    const agents = agent?.map((name) => name || null);
    const permits = new Permits(client, { pattern, agents, grants, tokenSeconds });
    const launcher = new Launcher(
      { permits, command, environment, terminal, lingerMs },
      { max, idleMs, lifeMs: tokenSeconds * 500 },
    );
    terminal.err(`agentstate: serving ${pattern} with up to ${max} processes\n`);
    await untilStopped(launcher, expiresMs - terminal.nowMs(), terminal);
  });
}

/** Returns the time at which the launcher's token expires. */
async function checkToken(client: Client, needed: readonly string[]): Promise<number> {
  const { json } = await client.request('GET', '/v1/token');
  const { expires_at: time, grants } = json as {
    readonly expires_at?: string;
    readonly grants: readonly GrantJson[];
  };
  if (time === undefined)
    throw new CommandFailure(
      'this server has no tokens, so it cannot keep the tenants apart. Set CAP_KEY_ACTIVE, or run agentstate protect.',
    );
  const isGranted = (name: string): boolean =>
    narrowed(grants.map(grantOf), [{ namespaces: grantOf({ ns: [name], ops: [] }).namespaces }]).some(
      ({ namespaces }) => namespaces.length > 0,
    );
  const missing = needed.find((name) => !isGranted(name));
  if (missing !== undefined)
    throw new CommandFailure(
      `the token does not cover ${missing}, so it cannot grant that. Use a token that does.`,
    );
  return Date.parse(time);
}

async function untilStopped(launcher: Launcher, validMs: number, terminal: Terminal): Promise<void> {
  let signals = 0;
  const onSignal = (): void => {
    // The end of the launcher kills its processes.
    if (++signals > 2) process.exit(ExitCode.failure);
    if (signals > 1) return launcher.abort();
    terminal.err('agentstate: waiting for the running runs; repeat the signal to end them\n');
    launcher.stop();
  };
  const expiry = new AbortController();
  const stopMs = validMs - Math.min(EXPIRY_MARGIN_MS, validMs / 4);
  const timer = stopMs > LONGEST_TIMER_MS ? undefined : setTimeout(() => expiry.abort(), stopMs);
  expiry.signal.addEventListener('abort', () => launcher.stop());
  for (const signal of SIGNALS) process.on(signal, onSignal);
  try {
    await launcher.run();
  } finally {
    clearTimeout(timer);
    for (const signal of SIGNALS) process.off(signal, onSignal);
  }
  if (expiry.signal.aborted)
    throw new CommandFailure('the token is about to expire. Start the command again with a new one.');
}
