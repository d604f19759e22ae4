import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Command, Option } from 'commander';
import { CommandFailure, type Terminal, UsageError } from '../terminal';
import { greeting, isFurtherShard, READABLE_LOG, urlOf } from './greeting';
import { announce } from './node-address';

const HELP = `
The node listens only on 127.0.0.1. It needs no tokens, unless a variable such as CAP_KEY_ACTIVE sets a key. It never
joins a cluster, and picks free ports for everything but the API. The other variables of "agentstate serve" apply.

Examples:
  $ agentstate dev
  $ agentstate dev --port 8081 --data-dir ~/.agentstate
  $ agentstate dev --temporary
`;

interface DevOptions {
  readonly port?: string;
  readonly dataDir?: string;
  readonly temporary?: true;
  readonly attached?: true;
  readonly shared?: true;
}

/** A node reserves two segments of its log, and RocksDB a little more than one write buffer for each group. */
const LITTLE_DISK = { WAL_SEGMENT_BYTES: '1MiB', WRITE_BUFFER_BYTES: '16MiB' };
const ALONE_ON_LOOPBACK = {
  ...{ DEV_MODE: 'true', HTTP_HOST: '127.0.0.1', ADMIN_PORT: '0', SHARD_PORT: '0' },
  ...{ CLUSTER_NODES: '', CLUSTER_JOIN: '' },
};
const READY_POLL_MS = 5;
const PARENT_POLL_MS = 250;

export function devCommand(terminal: Terminal): Command {
  return new Command('dev')
    .description('run an open node on loopback, for development')
    .option('--port <n>', 'port of the API and the console; 0 picks a free one (default: HTTP_PORT, or 8080)')
    .option('--data-dir <folder>', 'data folder (default: DATA_DIR, or ./data)')
    .addOption(
      new Option('--temporary', 'use a new data folder, and delete it at the end').conflicts('dataDir'),
    )
    .option('--attached', 'for test tools: print only {"url":…} when ready, and end with stdin or the parent')
    .addOption(new Option('--shared', 'end after the last "mcp --data-dir" of the folder').hideHelp())
    .addHelpText('after', HELP)
    .action((options: DevOptions) => develop(options, terminal));
}

async function develop(options: DevOptions, terminal: Terminal): Promise<void> {
  check(options);
  // Loaded on demand, because the other commands do not need the server.
  const { run } = await import('../../../server/src/run.js');
  if (isFurtherShard(terminal.environment)) return void (await run(terminal.environment));
  const stop = stopper();
  if (options.attached) followParent(stop);
  const node = await run(environmentOf(options, terminal.environment), inTermsOfOptions);
  if (node === undefined) return;
  while (!(await node.isReady())) await delay(READY_POLL_MS);
  const url = urlOf(node);
  if (!options.temporary) await announce(node.config.dataDir, url, options.shared && stop);
  terminal.out(options.attached ? `${JSON.stringify({ url })}\n` : greeting(node, options.temporary));
}

function check({ port, dataDir }: DevOptions): void {
  if (port !== undefined && (!/^\d+$/.test(port) || Number(port) > 65_535))
    throw new UsageError(`--port: ${JSON.stringify(port)} is not from 0 to 65535. Example: --port 8081`);
  if (dataDir?.trim() === '') throw new UsageError('--data-dir is empty. Example: --data-dir ./data');
}

function environmentOf(options: DevOptions, given: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const dataDir = options.temporary ? temporaryFolder() : options.dataDir;
  return {
    ...((options.temporary ?? options.shared) && LITTLE_DISK),
    ...((options.attached ?? options.shared) && { LOG_LEVEL: 'warn' }),
    ...given,
    ...ALONE_ON_LOOPBACK,
    ...READABLE_LOG,
    ...(options.port !== undefined && { HTTP_PORT: options.port }),
    ...(dataDir !== undefined && { DATA_DIR: dataDir }),
  };
}

function temporaryFolder(): string {
  try {
    const folder = mkdtempSync(join(tmpdir(), 'agentstate-'));
    // After an early end, other threads may still add files.
    process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
    return folder;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new CommandFailure(`cannot create a folder in ${tmpdir()} (${code}). Set TMPDIR to another one.`);
  }
}

/** Returns a function that stops the node cleanly, however often it is called. A closed terminal does the same. */
function stopper(): () => void {
  const stop = (): void => void process.kill(process.pid, 'SIGTERM');
  // Without a listener, a second SIGTERM would kill the process before it has cleaned up.
  process.on('SIGTERM', () => undefined).on('SIGHUP', stop);
  // The node may outlast the reader of its log.
  process.stderr.on('error', () => undefined);
  return stop;
}

/** The kernel closes stdin when the parent dies, unless the parent has forked a process that keeps the pipe open. */
function followParent(stop: () => void): void {
  process.stdin.on('end', stop).on('error', stop).resume();
  const parent = process.ppid;
  setInterval(() => process.ppid === parent || stop(), PARENT_POLL_MS).unref();
}

/** The server's messages name its variables. */
function inTermsOfOptions(line: string): string {
  return line
    .replace(
      /^cannot listen on \S+:(\d+) \(EADDRINUSE\)\. Change HTTP_PORT.*/,
      'port $1 is in use. Stop the program that uses it, or choose another port with --port (0 picks a free one).',
    )
    .replace('Change HTTP_PORT or HTTP_HOST.', 'Choose another port with --port.')
    .replace(/^DATA_DIR=/, 'the data folder ');
}
