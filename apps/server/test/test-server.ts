import { request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { connect } from 'node:net';
import { Global, Inject, Module, type OnModuleDestroy } from '@nestjs/common';
import type { Engine } from '#replication';
import { createSigner } from 'fast-jwt';
import type { EngineModule } from '../src/app.module';
import { type RunningServer, serve } from '../src/bootstrap';
import { readConfig } from '../src/config';
import { Lifecycle } from '../src/process/lifecycle';
import { ENGINE } from '../src/replication';
import { MemoryEngine } from './memory-engine';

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
  readonly engine: MemoryEngine;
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
}

/**
 * Starts a real server on free ports with a {@link MemoryEngine}; in dev mode unless `environment` contains a key.
 */
export async function startTestServer(environment: NodeJS.ProcessEnv = {}): Promise<TestServer> {
  const mode =
    environment.CAP_KEY_ACTIVE || environment.CAP_KEY_ACTIVE_FILE
      ? { HTTP_HOST: '127.0.0.1' }
      : { DEV_MODE: 'true' };
  const variables = { HTTP_PORT: '0', ADMIN_PORT: '0', LOG_LEVEL: 'silent', ...mode, ...environment };
  const engine = new MemoryEngine(readConfig(variables));
  const server = await serve(
    variables,
    engineModule(() => engine),
  );
  return {
    server,
    engine,
    send: (method, path, options) => send(server.httpPort, method, path, options),
    sendRaw: (text, options) => sendRaw(options?.port ?? server.httpPort, text, options?.endAfter ?? false),
  };
}

/** A Nest module that provides the engine that `create` returns, instead of the `ReplicationModule`. */
export function engineModule(create: (lifecycle: Lifecycle) => Engine | Promise<Engine>): EngineModule {
  @Global()
  @Module({
    providers: [{ provide: ENGINE, inject: [Lifecycle], useFactory: create }],
    exports: [ENGINE],
  })
  class TestEngineModule implements OnModuleDestroy {
    constructor(@Inject(ENGINE) private readonly engine: Engine) {}

    onModuleDestroy(): Promise<void> {
      return this.engine.stop();
    }
  }
  return TestEngineModule;
}

function send(port: number, method: string, path: string, options: SendOptions = {}): Promise<TestResponse> {
  const body = options.json === undefined ? options.body : JSON.stringify(options.json);
  const headers: Record<string, string> = { ...options.headers };
  if (body !== undefined && !headers['content-type']) headers['content-type'] = 'application/json';
  if (body !== undefined && !options.chunked) headers['content-length'] = String(Buffer.byteLength(body));
  if (options.token) headers.authorization = `Bearer ${options.token}`;
  return new Promise((resolve, reject) => {
    const outgoing = httpRequest(
      { host: '127.0.0.1', port: options.port ?? port, method, path, headers, agent: false },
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
