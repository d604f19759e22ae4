import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { ClientOptions } from '#client';
import { CommandFailure, UsageError } from '../terminal';
import { attach, type Attachment } from './node-address';

/** The node must be open, whichever keys the shell has set for another one. */
const NOT_INHERITED = /^(?:CAP_|OIDC_|TLS_)/;
/** A node that has the lock may be starting, or stopping, which takes up to 10 s. */
const LOCKED_LIMIT_MS = 15_000;
const POLL_MS = 25;
const RESTART_MS = 1_000;

/**
 * Returns the options for a client of the node of a data folder. Starts that node if none runs, and again if it ends.
 * It runs in the background until the last process that has called this function has ended.
 */
export async function sharedNode(
  dataDir: string,
  environment: NodeJS.ProcessEnv,
): Promise<Pick<ClientOptions, 'endpoints' | 'fetch' | 'followLeader'>> {
  if (dataDir.trim() === '') throw new UsageError('--data-dir is empty. Example: --data-dir ~/.agentstate');
  let current: Promise<string> | undefined;
  const forget = (): void => (current = undefined);
  const currentUrl = (): Promise<string> =>
    (current ??= attachOrStart(resolve(dataDir), environment).then(
      ({ url, socket }) => {
        socket.once('close', forget);
        return url;
      },
      (error: unknown) => {
        forget();
        throw error;
      },
    ));
  const first = await currentUrl();
  return {
    endpoints: first,
    followLeader: false,
    // A later node has another port.
    fetch: async (address, request) =>
      fetch((await currentUrl()) + (address as string).slice(first.length), request),
  };
}

/** Several processes may start a node at once. The lock of the folder lets one of these nodes run. */
async function attachOrStart(folder: string, environment: NodeJS.ProcessEnv): Promise<Attachment> {
  const limitMs = performance.now() + LOCKED_LIMIT_MS;
  let started: Started | undefined;
  for (; ; await delay(POLL_MS)) {
    const attachment = await attach(folder);
    if (attachment !== undefined) {
      started?.release();
      return attachment;
    }
    started ??= start(folder, environment);
    if (started.endedMs === undefined) continue;
    const problem = started.lastLine().replace(/^agentstate: /, '');
    // On a busy machine, the node may have ended as unused before this process attached.
    if (started.hasFailed && !problem.includes('is in use by another node'))
      throw new CommandFailure(problem || `the node of ${folder} ended during its start`);
    if (performance.now() > limitMs)
      throw new CommandFailure(
        `${folder} is in use by a node that "agentstate dev" did not start. Connect to it with --endpoint, or stop it.`,
      );
    if (performance.now() > started.endedMs + RESTART_MS) started = undefined;
  }
}

interface Started {
  endedMs?: number;
  hasFailed?: boolean;
  lastLine(): string;
  /** Lets this process end before the node. */
  release(): void;
}

function start(folder: string, environment: NodeJS.ProcessEnv): Started {
  const program = [...process.execArgv, process.argv[1] ?? ''];
  const child = spawn(process.execPath, [...program, 'dev', '--shared', '--port=0', `--data-dir=${folder}`], {
    env: Object.fromEntries(Object.entries(environment).filter(([name]) => !NOT_INHERITED.test(name))),
    // MCP clients end the process group of their server.
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (log += text));
  const started: Started = {
    lastLine: () => log.trim().split('\n').at(-1) ?? '',
    release: () => {
      child.stderr.destroy();
      child.unref();
    },
  };
  child
    .on('error', (error) => (log += error.message))
    .on('close', (code) => Object.assign(started, { endedMs: performance.now(), hasFailed: code !== 0 }));
  return started;
}
