import { readdirSync } from 'node:fs';
import { Agent } from 'node:http';
import { type AddressInfo, connect, createServer } from 'node:net';
import { Node } from '#replication';
import { type IssuedCertificate, TestAuthority, describeTls } from '#testkit';
import { freePorts } from '../../../tools/launcher/free-ports';
import { until } from '../../../tools/launcher/until';
import { type RunningServer, serve } from '../src/bootstrap';
import { send, testEnvironment } from './test-server';

// Goal: a node whose engine starts slowly listens, reports its state to probes, and rejects all other requests. A
// failed start releases everything.
// Method: a real server on known ports, with an engine that starts when the test decides.

/** A server whose engine has not started yet. */
class Start {
  readonly server: Promise<RunningServer>;
  readonly engineRequested: Promise<void>;
  startEngine: () => void = () => undefined;
  failEngine: (error: Error) => void = () => undefined;

  private constructor(
    readonly ports: { readonly http: number; readonly admin: number },
    environment: NodeJS.ProcessEnv,
  ) {
    let requested: () => void;
    this.engineRequested = new Promise((resolve) => {
      requested = resolve;
    });
    const open = Node.open.bind(Node);
    const opening = jest.spyOn(Node, 'open').mockImplementation(async (options) => {
      opening.mockRestore();
      requested();
      await new Promise<void>((resolve, reject) => ([this.startEngine, this.failEngine] = [resolve, reject]));
      return open(options);
    });
    this.server = serve(
      testEnvironment({ HTTP_PORT: `${ports.http}`, ADMIN_PORT: `${ports.admin}`, ...environment }),
    );
    // Avoids an unhandled rejection; tests await `server` themselves.
    this.server.catch(() => undefined);
  }

  /** Resolves when the server has requested its engine; it listens by then. */
  static async begin(environment: NodeJS.ProcessEnv = {}): Promise<Start> {
    const [http = 0, admin = 0] = await freePorts(2);
    const start = new Start({ http, admin }, environment);
    await Promise.race([start.engineRequested, start.server]);
    return start;
  }

  async end(): Promise<void> {
    this.startEngine();
    await (await this.server).stop();
  }
}

describe('a starting node', () => {
  let start: Start;
  beforeEach(async () => {
    start = await Start.begin({ REGION: 'mars-1' });
  });
  afterEach(() => start.end());

  it('reports alive, not ready and the pending step on both ports', async () => {
    for (const port of [start.ports.http, start.ports.admin]) {
      const health = await send(port, 'GET', '/health?x');
      expect([health.status, health.text]).toEqual([200, 'ok']);
      expect(health.headers).toMatchObject({
        'content-type': 'text/plain; charset=utf-8',
        'x-agentstate-region': 'mars-1',
        'x-request-id': expect.any(String) as string,
      });
      const ready = await send(port, 'GET', '/ready');
      expect([ready.status, JSON.parse(ready.text)]).toEqual([
        503,
        { status: 'not_ready', failed: ['starting'], starting: 'loading the data' },
      ]);
      expect(await send(port, 'HEAD', '/health')).toMatchObject({ status: 200, text: '' });
    }
  });

  it('makes an EventSource reconnect', async () => {
    const headers = { accept: 'text/event-stream', 'cache-control': 'no-cache' };
    expect(await send(start.ports.http, 'GET', '/v1/a/watch', { headers })).toMatchObject({
      status: 200,
      text: 'retry: 1000\n\n',
    });
  });

  it('rejects all other requests with an API error after a short wait, even with a body', async () => {
    const requests = [
      ['PUT', '/v1/a/objects/x'],
      ['GET', '/metrics'],
      ['GET', '/healthy'],
      ['POST', '/health'],
    ] as const;
    const headers = { 'content-type': 'application/json', 'x-request-id': 'mine' };
    const responses = [start.ports.http, start.ports.admin].flatMap((port) =>
      requests.map(([method, path]) => {
        const body = method === 'GET' ? undefined : Buffer.alloc(3_000_000, ' ');
        return send(port, method, path, { headers, body });
      }),
    );
    for (const refused of await Promise.all(responses)) {
      expect(refused).toMatchObject({
        status: 503,
        headers: { 'content-type': 'application/problem+json', 'retry-after': '1', 'x-request-id': 'mine' },
      });
      expect(JSON.parse(refused.text)).toMatchObject({ code: 'not_ready', status: 503, request_id: 'mine' });
    }
  });

  it('serves requests that arrive shortly before the engine starts', async () => {
    const [written, ready] = [
      send(start.ports.http, 'PUT', '/v1/a/objects/x', { json: { body: 1 } }),
      send(start.ports.http, 'GET', '/ready'),
    ];
    expect((await ready).status).toBe(503);
    start.startEngine();
    expect(await written).toMatchObject({ status: 200 });
  });

  it('serves on the same connections once its engine runs', async () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    try {
      expect((await send(start.ports.http, 'GET', '/v1/a/objects', { agent })).status).toBe(503);
      start.startEngine();
      await start.server;
      expect((await send(start.ports.http, 'GET', '/v1/a/objects', { agent })).status).toBe(200);
      expect((await send(start.ports.http, 'GET', '/ready', { agent })).status).toBe(200);
      expect((await send(start.ports.admin, 'GET', '/metrics')).status).toBe(200);
    } finally {
      agent.destroy();
    }
  });
});

test('a starting node enforces the connection limit and counts rejected connections', async () => {
  const start = await Start.begin({ MAX_CONNECTIONS_PER_ADDRESS: '1' });
  try {
    const first = connect(start.ports.admin, '127.0.0.1');
    await new Promise((resolve, reject) => first.once('connect', resolve).once('error', reject));
    await expect(send(start.ports.admin, 'GET', '/health')).rejects.toThrow(/hang up|ECONNRESET/);
    first.destroy();
    start.startEngine();
    await start.server;
    // The server notices a closed connection slightly later than its client.
    const metrics = await until('a free connection', () =>
      send(start.ports.admin, 'GET', '/metrics').catch(() => undefined),
    );
    expect(metrics.text).toMatch(/^http_connections_refused_total\{reason="address"\} [1-9]/m);
  } finally {
    await start.end();
  }
});

describe('a failed start', () => {
  it('leaves no port open', async () => {
    const start = await Start.begin();
    start.failEngine(new Error('corrupt'));
    await expect(start.server).rejects.toThrow('corrupt');
    for (const port of [start.ports.http, start.ports.admin]) {
      await expect(send(port, 'GET', '/health')).rejects.toThrow('ECONNREFUSED');
    }
  });

  it.each(['HTTP_PORT', 'ADMIN_PORT'])('because %s is in use does not touch the data', async (variable) => {
    const taken = createServer();
    await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
    const { port } = taken.address() as AddressInfo;
    const environment = testEnvironment({ [variable]: `${port}` });
    try {
      await expect(serve(environment)).rejects.toThrow(
        `cannot listen on 127.0.0.1:${port} (EADDRINUSE). Change ${variable}`,
      );
      expect(readdirSync(environment.DATA_DIR)).toEqual([]);
    } finally {
      await new Promise((resolve) => taken.close(resolve));
    }
  });
});

describeTls('a starting node with TLS', () => {
  let authority: TestAuthority;
  let certificate: IssuedCertificate;
  beforeAll(() => {
    authority = new TestAuthority('ours');
    certificate = authority.issue('IP:127.0.0.1,DNS:localhost');
  });
  afterAll(() => authority.remove());

  it('uses TLS and requires the same client certificates as after the start', async () => {
    const { certPath, keyPath, caPath, ca, cert, key } = certificate;
    const start = await Start.begin({
      ...{ TLS_CERT_PATH: certPath, TLS_KEY_PATH: keyPath, TLS_CLIENT_CA_PATH: caPath },
    });
    try {
      const { http, admin } = start.ports;
      expect(await send(admin, 'GET', '/health', { tls: { ca } })).toMatchObject({ status: 200, text: 'ok' });
      expect((await send(admin, 'GET', '/ready', { tls: { ca } })).status).toBe(503);
      expect((await send(http, 'GET', '/v1/a/objects', { tls: { ca, cert, key } })).status).toBe(503);
      await expect(send(http, 'GET', '/health', { tls: { ca } })).rejects.toThrow(
        /certificate required|hang up|ECONNRESET/,
      );
      await expect(send(http, 'GET', '/health')).rejects.toThrow(/hang up|ECONNRESET/);
    } finally {
      await start.end();
    }
  });
});
