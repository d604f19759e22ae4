import { randomUUID } from 'node:crypto';
import os from 'node:os';
import { Command } from 'commander';
import { durationSeconds } from '../token/duration';
import { CommandFailure, type Terminal } from '../terminal';
import { withConnectionOptions, type ConnectionOptions, forPeople, withClient } from './connection';
import { printJson, printObject } from './printing';
import { collected, tagsOf, whereOf, wholeNumber } from './values';

interface Options extends ConnectionOptions {
  readonly owner?: string;
  readonly fence?: string;
  readonly ttl: string;
}
interface ClaimOptions extends Options {
  readonly type?: string;
  readonly prefix?: string;
  readonly tag?: readonly string[];
  readonly where?: readonly string[];
  readonly wait: string;
}

const HELP = `
A lease has one owner at a time and expires automatically. "acquire" prints its fencing token, which "renew" and
"release" require. A write sent with the token (If-Resource, If-Fence) succeeds only while the lease is held.

Examples:
  $ agentstate lease acquire agent://demo nightly-report --owner worker-1 --ttl 5m
  $ agentstate lease renew agent://demo nightly-report --owner worker-1 --fence 7 --ttl 5m
  $ agentstate lease release agent://demo nightly-report --owner worker-1 --fence 7
  $ agentstate lease show agent://demo nightly-report
  $ agentstate lease claim agent://demo --type task --wait 60s
`;

export function leaseCommand(terminal: Terminal): Command {
  return new Command('lease')
    .description('acquire, renew and release leases')
    .addHelpText('after', HELP)
    .addCommand(
      timed(lease('acquire', 'acquire a free lease'))
        .option(...OWNER_OPTION)
        .action(async (ns: string, key: string, options: Options) => {
          const ttl = durationSeconds(options.ttl, '--ttl');
          await change(terminal, options, ns, 'acquire', { key, owner: ownerOf(options), ttl });
        }),
    )
    .addCommand(
      timed(held(lease('renew', 'extend a lease'))).action(
        async (ns: string, key: string, options: Options) => {
          const ttl = durationSeconds(options.ttl, '--ttl');
          await change(terminal, options, ns, 'renew', { ...holder(key, options), ttl });
        },
      ),
    )
    .addCommand(
      held(lease('release', 'release a lease')).action(async (ns: string, key: string, options: Options) => {
        await change(terminal, options, ns, 'release', holder(key, options));
      }),
    )
    .addCommand(claimCommand(terminal))
    .addCommand(
      lease('show', 'print the holder of a lease').action(
        async (ns: string, key: string, options: Options) => {
          print(
            terminal,
            options,
            await withClient(options, terminal, (client) => client.leaseHolder(ns, key)),
          );
        },
      ),
    );
}

const OWNER_OPTION = ['--owner <name>', 'owner of the lease (default: this host and process)'] as const;
const ownerOf = ({ owner }: Options): string => owner ?? `${os.hostname()}-${process.ppid}`;

/** Prints the claimed object with its lease, and fails if none became free in time. */
function claimCommand(terminal: Terminal): Command {
  return timed(inNamespace('claim', 'lease the first matching object that is free'))
    .option(...OWNER_OPTION)
    .option('--type <type>', 'only objects of this type')
    .option('--prefix <text>', 'only ids with this prefix')
    .option('--tag <name=value>', 'only objects with this tag; repeatable', collected)
    .option('--where <condition>', 'only objects whose body matches; repeatable', collected)
    .option('--wait <time>', 'time to wait for an object, at most 4m', '0')
    .addHelpText('after', HELP)
    .action(async (ns: string, options: ClaimOptions) => {
      const { type, prefix } = options;
      const filter = { type, prefix, tags: tagsOf(options.tag), where: whereOf(options.where) };
      const waitSeconds = durationSeconds(options.wait, '--wait', 0);
      const ttl = durationSeconds(options.ttl, '--ttl');
      const body = { owner: ownerOf(options), ttl, filter, wait_seconds: waitSeconds };
      const json = await send(terminal, options, `/v1/${encodeURIComponent(ns)}/claim`, body, waitSeconds);
      const [claimed] = (json ?? []) as readonly object[];
      if (claimed === undefined) throw new CommandFailure('no object is free. Wait for one with --wait 60s.');
      print(terminal, options, claimed);
    });
}

function inNamespace(name: string, description: string): Command {
  return withConnectionOptions(new Command(name).description(description)).argument(
    '<namespace>',
    'namespace, for example agent://demo',
  );
}

function lease(name: string, description: string): Command {
  return inNamespace(name, description).argument('<key>', 'name of the lease').addHelpText('after', HELP);
}

const timed = (command: Command): Command =>
  command.option('--ttl <time>', 'duration of the lease: 3600, 90s, 30m, 12h or 7d', '30s');

const held = (command: Command): Command =>
  command
    .requiredOption('--owner <name>', 'owner of the lease')
    .requiredOption('--fence <n>', 'fencing token printed by acquire');

const holder = (key: string, { owner, fence = '' }: Options): object => ({
  key,
  owner,
  token: wholeNumber(fence, '--fence'),
});

async function change(
  terminal: Terminal,
  options: Options,
  ns: string,
  what: 'acquire' | 'renew' | 'release',
  body: object,
): Promise<void> {
  const json = await send(terminal, options, `/v1/${encodeURIComponent(ns)}/lease/${what}`, body);
  print(terminal, options, json ?? { released: true, ...body });
}

/** Sends the request directly: the client's own lease would be renewed and released with this process. */
async function send(
  terminal: Terminal,
  options: Options,
  path: string,
  body: object,
  waitSeconds = 0,
): Promise<object | undefined> {
  const headers = { 'idempotency-key': randomUUID() };
  const timeoutMs = TIMEOUT_MS + waitSeconds * 1_000;
  const { json } = await withClient(
    options,
    terminal,
    (client) => client.request('POST', path, { body, headers }),
    { timeoutMs },
  );
  return json as object | undefined;
}

const TIMEOUT_MS = 15_000;

function print(terminal: Terminal, options: ConnectionOptions, value: object): void {
  if (forPeople(options, terminal)) printObject(terminal, value);
  else printJson(terminal, value);
}
