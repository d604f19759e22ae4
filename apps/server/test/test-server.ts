import { mkdtempSync, rmSync } from 'node:fs';
import { type Agent, request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { type RequestOptions, request as httpsRequest } from 'node:https';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ClientCommand, Command } from '#contracts';
import { DEFAULT_GROUP, type Engine, type NamespaceSettings, NO_SETTINGS, Node } from '#replication';
import type { StateReader } from '#state-machine';
import { createSigner } from 'fast-jwt';
import { until } from '../../../tools/launcher/until';
import { type RunningServer, serve } from '../src/bootstrap';

export const KEY = Buffer.alloc(32, 7).toString('base64');
export const NEXT_KEY = Buffer.alloc(32, 9).toString('base64');

export interface TestResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  json<Shape = Record<string, unknown>>(): Shape;
}

export interface TestServer {
  readonly server: RunningServer;
  readonly engine: Engine;
  /** The commands that the server has passed to `engine.write`. */
  readonly commands: ClientCommand[];
  /** The number of open watches and live reads of streams. */
  watchers(): number;
  /** The rows of the group that serves namespaces without settings. */
  state(): StateReader;
  /** Stores a time in that group's log, as a leader with a wrong clock did in earlier releases. */
  storeTime(timeMs: number): Promise<unknown>;
  groupOf(ns: string): number;
  /** Delays that group's commands of one kind, such as the steps of an index build, until the result is called. */
  holdCommands(kind: Command['kind']): () => void;
  /** Moves the engine's clock ahead, and resolves once the log has reached that time. Needs dev mode. */
  advanceClock(ms: number): Promise<void>;
  /** Resolves once the history of all earlier commits has passed its retention and is removed. Needs dev mode. */
  forgetHistory(): Promise<void>;
  send(method: string, path: string, options?: SendOptions): Promise<TestResponse>;
  /** Sends raw bytes, optionally half-closes the connection, and returns everything received. */
  sendRaw(text: string, options?: { readonly endAfter?: boolean; readonly port?: number }): Promise<string>;
}

export interface SendOptions {
  readonly body?: string | Buffer;
  readonly json?: unknown;
  readonly headers?: Record<string, string>;
  readonly token?: string;
  readonly port?: number;
  /** Omits `Content-Length`. */
  readonly chunked?: boolean;
  /** Without it, the request has its own connection. */
  readonly agent?: Agent;
  /** Uses HTTPS, with these options. */
  readonly tls?: RequestOptions;
}

/** Expiries, erasures and index builds take one step in each tick, and tests wait for them. */
const HOUSEKEEPING_MS = 25;
const BEYOND_RETENTION_MS = 8 * 86_400_000;

const servers: RunningServer[] = [];
const folders: string[] = [];
const stopFrom = (first: number) => Promise.all(servers.splice(first).map((server) => server.stop()));
let shared = 0;
beforeEach(() => void (shared = servers.length));
afterEach(() => stopFrom(shared));
afterAll(async () => {
  await stopFrom(0);
  for (const folder of folders) rmSync(folder, { recursive: true });
});

/** The variables of a single node with free ports and a new data folder; in dev mode unless they contain a key. */
export function testEnvironment(variables: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv & { DATA_DIR: string } {
  const DATA_DIR = mkdtempSync(join(tmpdir(), 'agentstate-test-'));
  folders.push(DATA_DIR);
  const mode =
    variables.CAP_KEY_ACTIVE || variables.CAP_KEY_ACTIVE_FILE
      ? { HTTP_HOST: '127.0.0.1' }
      : { DEV_MODE: 'true' };
  // A start allocates a whole segment of the log.
  const files = { DATA_DIR, WAL_SEGMENT_BYTES: '1MiB' };
  return { HTTP_PORT: '0', ADMIN_PORT: '0', LOG_LEVEL: 'silent', ...files, ...mode, ...variables };
}

/** Starts a node in this process, one at a time. It stops after its test; if `beforeAll` starts it, after the file. */
export async function startTestServer(variables: NodeJS.ProcessEnv = {}): Promise<TestServer> {
  let skippedMs = 0;
  let node!: Node;
  const open = Node.open.bind(Node);
  const opening = jest.spyOn(Node, 'open').mockImplementation(async (options) => {
    const clock = { ...options.clock, wallMs: () => Date.now() + skippedMs, suspendedMs: () => skippedMs };
    return (node = await open({
      ...options,
      clock,
      tuning: { ...options.tuning, housekeepingMs: HOUSEKEEPING_MS },
    }));
  });
  const server = await serve(testEnvironment(variables)).finally(() => opening.mockRestore());
  servers.push(server);
  const { engine, directory } = node;
  await until('the documents of the cluster', () => directory.groups.has(DEFAULT_GROUP));

  const commands: ClientCommand[] = [];
  const write = engine.write.bind(engine);
  engine.write = (command, options) => {
    commands.push(command);
    return write(command, options);
  };
  const { httpPort } = server;
  const replica = () => node['context'].driver.get(DEFAULT_GROUP)!;
  const mark = async () =>
    (await send(httpPort, 'PUT', '/v1/marks/objects/m', { json: {} })).json<{
      ts: string;
      commit_seq: number;
    }>();
  const advanceClock = async (ms: number): Promise<void> => {
    const targetMs = Date.parse((await mark()).ts) + ms;
    skippedMs += ms;
    await until('the skipped time', async () => Date.parse((await mark()).ts) >= targetMs);
  };
  return {
    server,
    engine,
    commands,
    watchers: () => node.watchStats().clients,
    state: () => replica().store,
    groupOf: (ns) => directory.homeOf(ns),
    storeTime: (minTimeMs) =>
      replica().proposals.submit({ command: { kind: 'expire', limit: 1 }, deadlineMs: Infinity, minTimeMs }),
    holdCommands: (kind) => {
      const { proposals } = replica();
      const submit = proposals.submit.bind(proposals);
      let resume!: () => void;
      const resumed = new Promise<void>((resolve) => (resume = resolve));
      proposals.submit = (one) => (one.command.kind === kind ? resumed.then(() => submit(one)) : submit(one));
      return resume;
    },
    advanceClock,
    forgetHistory: async () => {
      const past = `/v1/marks/objects/m?at_seq=${(await mark()).commit_seq}`;
      await advanceClock(BEYOND_RETENTION_MS);
      await until('the compaction', async () => (await send(httpPort, 'GET', past)).status === 410);
    },
    send: (method, path, options) => send(httpPort, method, path, options),
    sendRaw: (text, options) => sendRaw(options?.port ?? httpPort, text, options?.endAfter ?? false),
  };
}

/** Gives the server settings that a single node refuses, such as a pin to another region. Replaces an earlier call. */
export function pretendSettings(
  { engine }: TestServer,
  ns: string,
  settings: Partial<NamespaceSettings>,
): void {
  jest.spyOn(engine.namespaces, 'settings').mockRestore();
  const real = engine.namespaces.settings.bind(engine.namespaces);
  jest
    .spyOn(engine.namespaces, 'settings')
    .mockImplementation((name) => (name === ns ? { ...NO_SETTINGS, ...settings } : real(name)));
  jest
    .spyOn(engine.namespaces, 'servingRegions')
    .mockImplementation((name) => engine.namespaces.settings(name)?.regions);
}

export function send(
  port: number,
  method: string,
  path: string,
  options: SendOptions = {},
): Promise<TestResponse> {
  const body = options.json === undefined ? options.body : JSON.stringify(options.json);
  const headers: Record<string, string> = { ...options.headers };
  if (body !== undefined && !headers['content-type']) headers['content-type'] = 'application/json';
  if (body !== undefined && !options.chunked) headers['content-length'] = String(Buffer.byteLength(body));
  if (options.token) headers.authorization = `Bearer ${options.token}`;
  return new Promise((resolve, reject) => {
    const { agent = false, tls } = options;
    const outgoing = (tls ? httpsRequest : httpRequest)(
      { host: '127.0.0.1', port: options.port ?? port, method, path, headers, agent, ...tls },
      (incoming) => {
        const chunks: Buffer[] = [];
        incoming.on('data', (chunk: Buffer) => chunks.push(chunk));
        incoming.on('error', reject);
        incoming.on('end', () => {
          const text = Buffer.concat(chunks).toString();
          const json = <Shape>(): Shape => JSON.parse(text) as Shape;
          resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, text, json });
        });
      },
    );
    outgoing.on('error', reject);
    if (options.chunked && body !== undefined) outgoing.write(body);
    // As a buffer: with a string, Node would encode the headers as UTF-8 too.
    outgoing.end(options.chunked || body === undefined ? undefined : Buffer.from(body));
  });
}

function sendRaw(port: number, text: string, endAfter: boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true });
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => chunks.push(chunk));
    socket.on('error', reject);
    socket.on('end', () => {
      socket.end();
      resolve(Buffer.concat(chunks).toString());
    });
    socket.write(text);
    if (endAfter) socket.end();
  });
}

/** Mints a token with a standard JWT library. */
export function mint(
  claims: Record<string, unknown>,
  header: { readonly kid?: string; readonly key?: string } = {},
): string {
  const sign = createSigner({
    key: Buffer.from(header.key ?? KEY, 'base64'),
    algorithm: 'HS256',
    kid: header.kid ?? 'active',
    noTimestamp: true,
  });
  return sign(claims);
}

/** Claims for all data operations on one namespace for an hour. */
export function claims(overrides: Record<string, unknown> = {}): Record<string, unknown> {
  const nowSeconds = Math.floor(Date.now() / 1_000);
  return {
    ns: 'agent://demo',
    ops: ['PUT', 'GET', 'DELETE', 'WATCH'],
    iat: nowSeconds,
    exp: nowSeconds + 3_600,
    ...overrides,
  };
}
