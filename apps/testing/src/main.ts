// `@agentstate/server/testing`. Runs as dist/program/testing.js.
import { spawn } from 'node:child_process';
import { type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';

export interface ServerOptions {
  /** Port of the API. By default, a free one. */
  readonly port?: number;
  /** A data folder, which is kept. By default, a temporary one. */
  readonly dataDir?: string;
  /** Variables of the server, such as `MAX_BODY_BYTES`. Those of this process don't apply. */
  readonly env?: Readonly<Record<string, string>>;
}

export interface AdvanceOptions {
  /** The longest wait for workers at each timer, in seconds of real time. Default 10. */
  readonly waitSeconds?: number;
  /** A token with `ADMIN`, if the node has a signing key. */
  readonly token?: string;
}

export interface TestServer {
  /** The address of the API, such as `http://127.0.0.1:41234`. */
  readonly url: string;
  /**
   * Skips time, from timer to timer, and waits for the connected workers at each. Resolves with the new time of the node.
   * The node needs `env: { TEST_CLOCK: 'true' }`.
   */
  readonly advance: (seconds: number, options?: AdvanceOptions) => Promise<Date>;
  /** Resolves when the node has ended and its temporary data is deleted. May be called more than once. */
  readonly stop: () => Promise<void>;
}

/** Other variables of the shell, such as a signing key, would change the node. */
const INHERITED: readonly string[] = ['PATH', 'HOME', 'TMPDIR', 'LD_LIBRARY_PATH'];
const KEPT_LOG_CHARACTERS = 4_000;

/**
 * Starts an open node on loopback, and resolves when it is ready. The node doesn't keep this process alive, and ends
 * with it at the latest.
 */
export async function startServer({ port = 0, dataDir, env }: ServerOptions = {}): Promise<TestServer> {
  if (process.platform === 'win32')
    throw new Error('The AgentState server does not run on Windows. Use WSL or Docker.');
  const program = join(__dirname, '../../bin/agentstate');
  const storage = dataDir === undefined ? '--temporary' : `--data-dir=${dataDir}`;
  const inherited = Object.entries(process.env).filter(([name]) => INHERITED.includes(name));
  // Through the shell, because some package managers drop the file's permission to execute.
  const child = spawn('/bin/sh', [program, 'dev', '--attached', `--port=${port}`, storage], {
    env: { ...Object.fromEntries(inherited), AGENTSTATE_NODE: process.execPath, ...env },
    // Ctrl-C is for the tests, whose cleanup may still need the node.
    detached: true,
  });
  let log = '';
  const keep = (text: string): void => void (log = (log + text).slice(-KEPT_LOG_CHARACTERS));
  child.on('error', (error) => keep(error.message));
  child.stderr.setEncoding('utf8').on('data', keep);
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const line = await new Promise<string>((resolve, reject) => {
    let text = '';
    child.stdout.setEncoding('utf8').on('data', (more: string) => {
      text += more;
      if (text.endsWith('\n')) resolve(text);
    });
    void ended.then(() => reject(new Error(`The AgentState node did not start: ${log.trim()}`)));
  });
  const handles = [child, ...([child.stdin, child.stdout, child.stderr] as Socket[])];
  for (const handle of handles) handle.unref();
  const stop = (): Promise<void> => {
    if (child.kill('SIGTERM')) for (const handle of handles) handle.ref();
    return ended;
  };
  const { url } = JSON.parse(line) as Pick<TestServer, 'url'>;
  return { url, advance: (seconds, options) => advance(url, seconds, options), stop };
}

/** Uses no `fetch`, which tests often replace, and which times out after five minutes. */
async function advance(
  url: string,
  seconds: number,
  { waitSeconds, token }: AdvanceOptions = {},
): Promise<Date> {
  const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(`${url}/admin/clock`, { method: 'POST', headers, agent: false }, resolve)
      .on('error', reject)
      .end(JSON.stringify({ advance_seconds: seconds, wait_seconds: waitSeconds }));
  });
  const { now, detail } = (await json(response)) as { readonly now?: string; readonly detail?: string };
  if (now === undefined) throw new Error(`The clock did not advance: ${detail}`);
  return new Date(now);
}
