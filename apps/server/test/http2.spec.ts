import {
  type ClientHttp2Session,
  type ClientSessionOptions,
  connect,
  constants,
  type IncomingHttpHeaders,
  type SecureClientSessionOptions,
} from 'node:http2';
import * as tls from 'node:tls';
import { type IssuedCertificate, TestAuthority, describeTls } from '#testkit';
import { until } from '../../../tools/launcher/until';
import type { RunningServer } from '../src/bootstrap';
import { SERVER_LIMITS } from '../src/config/server-limits';
import { frameOf, TestChannel } from './test-channel';
import { startTestServer, type TestServer } from './test-server';

// Goal: HTTPS listeners serve HTTP/2 like HTTP/1.1, and one connection can't exhaust the server.
// Method: a real server, and Node's HTTP/2 client. `tls.spec.ts` covers HTTP/1.1 on the same listeners.

const NS = '/v1/agent%3A%2F%2Fdemo';

const FrameType = { headers: 1, reset: 3, settings: 4, goAway: 7 } as const;
const FRAME_HEADER_BYTES = 9;
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
/** END_STREAM and END_HEADERS. */
const END_OF_REQUEST = 5;
/** `GET https://a/`, encoded as in RFC 7541. */
const GET_ROOT = [0x82, 0x87, 0x84, 0x41, 1, 0x61];

function frame(type: number, flags: number, stream: number, payload: readonly number[]): Buffer {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  header.writeUIntBE(payload.length, 0, 3);
  header[3] = type;
  header[4] = flags;
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, Buffer.from(payload)]);
}

/** The length of the first frame, or `Infinity` if its header is incomplete. */
function frameLength(bytes: Buffer): number {
  return bytes.length < FRAME_HEADER_BYTES ? Infinity : FRAME_HEADER_BYTES + bytes.readUIntBE(0, 3);
}

interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

describeTls('HTTP/2', () => {
  let authority: TestAuthority;
  let certificate: IssuedCertificate;
  let test: TestServer;
  let server: RunningServer;
  const sessions: ClientHttp2Session[] = [];

  beforeAll(() => {
    authority = new TestAuthority('ours');
    certificate = authority.issue('IP:127.0.0.1,DNS:localhost');
  });
  afterAll(() => authority.remove());
  beforeEach(() => start());
  afterEach(() => {
    for (const session of sessions.splice(0)) session.destroy();
  });

  async function start(environment: NodeJS.ProcessEnv = {}): Promise<void> {
    const files = { TLS_CERT_PATH: certificate.certPath, TLS_KEY_PATH: certificate.keyPath };
    test = await startTestServer({ ...files, ...environment });
    server = test.server;
  }

  function open(
    port = server.httpPort,
    options: ClientSessionOptions | SecureClientSessionOptions = {},
  ): ClientHttp2Session {
    const session = connect(`https://127.0.0.1:${port}`, { ca: certificate.ca, ...options });
    session.on('error', () => undefined);
    sessions.push(session);
    return session;
  }

  function send(
    session: ClientHttp2Session,
    method: string,
    path: string,
    { body, headers = {} }: { readonly body?: string; readonly headers?: Record<string, string> } = {},
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const type = body === undefined ? {} : { 'content-type': 'application/json' };
      const stream = session.request(
        { ':method': method, ':path': path, ...type, ...headers },
        { endStream: body === undefined },
      );
      let received: IncomingHttpHeaders = {};
      let text = '';
      stream.on('response', (response) => (received = response));
      stream.on('data', (chunk: Buffer) => (text += chunk.toString()));
      stream.on('error', reject);
      stream.on('end', () => resolve({ status: Number(received[':status']), headers: received, text }));
      if (body !== undefined) stream.end(body);
    });
  }

  it('closes idle connections at the limit of connections', async () => {
    const limit = jest.replaceProperty(SERVER_LIMITS, 'requestConnections', 0 as never);
    await start({ MAX_WATCHERS: '1', MAX_CONNECTIONS_PER_ADDRESS: '0' });
    limit.restore();
    const idle = open();
    await send(idle, 'GET', '/health');
    open();
    await until('the end of the idle connection', () => idle.destroyed);
  });

  it('keeps a connection whose request waits for longer than an idle one is kept', async () => {
    const limit = jest.replaceProperty(SERVER_LIMITS, 'keepAliveTimeoutMs', 400 as never);
    try {
      const session = open();
      const body = JSON.stringify({ owner: 'worker', ttl: 5, wait_seconds: 1 });
      expect((await send(session, 'POST', `${NS}/claim`, { body })).status).toBe(204);
      await until('the end of the idle connection', () => session.destroyed);
    } finally {
      limit.restore();
    }
  });

  it('opens a channel only on a connection of HTTP/1.1', async () => {
    const channel = await TestChannel.open(
      tls.connect({ port: server.httpPort, host: '127.0.0.1', ca: certificate.ca }),
    );
    expect((await channel.send(frameOf(['GET', `${NS}/objects/a`, {}]))).status).toBe(404);
    const tunnel = open().request({ ':method': 'CONNECT', ':authority': 'agentstate-channel:1' });
    expect(await new Promise((resolve) => tunnel.on('response', resolve))).toMatchObject({ ':status': 405 });
  });

  it('reads and writes objects, also with bodies of unknown length', async () => {
    const session = open();
    const put = await send(session, 'PUT', `${NS}/objects/a`, { body: '{"body":{"n":1}}' });
    expect([put.status, put.headers['etag'], put.headers['x-agentstate-node']]).toEqual([
      200,
      '"1"',
      'node-1',
    ]);
    const read = await send(session, 'GET', `${NS}/objects/a`);
    expect(JSON.parse(read.text)).toMatchObject({ id: 'a', body: { n: 1 } });
    expect((await send(session, 'DELETE', `${NS}/objects/a`)).status).toBe(204);
    expect((await send(session, 'GET', `${NS}/objects/a`)).status).toBe(404);
    const large = await send(session, 'PUT', `${NS}/objects/a`, { body: `"${'x'.repeat(2_000_000)}"` });
    expect(large.status).toBe(413);
    expect((await send(session, 'GET', '/health')).text).toBe('ok');
  });

  it('serves MCP to a client with a certificate', async () => {
    await start({ TLS_CLIENT_CA_PATH: certificate.caPath });
    const { cert, key } = authority.issue('DNS:client');
    const session = open(server.httpPort, { cert, key });
    const params = { name: 'put', arguments: { id: 'a', body: 1 } };
    const { text } = await send(session, 'POST', '/mcp', {
      body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params }),
      headers: { accept: 'application/json, text/event-stream' },
    });
    expect(text).toContain('"structuredContent":{"id":"a","commit_seq":1}');
    const stream = session.request({ ':path': '/mcp', 'mcp-session-id': 's' });
    expect(await new Promise((resolve) => stream.once('response', resolve))).toMatchObject({
      ':status': 200,
    });
  });

  it('serves many watches and requests at once on one connection', async () => {
    const session = open();
    const watches = Array.from({ length: 50 }, () => session.request({ ':path': `${NS}/watch` }));
    const received = watches.map(() => '');
    watches.forEach((watch, at) => watch.on('data', (chunk: Buffer) => (received[at] += chunk.toString())));
    await until('the watches', () => received.every((text) => text.includes('BOOKMARK')));
    const replies = await Promise.all(
      Array.from({ length: 20 }, (_, at) => send(session, 'PUT', `${NS}/objects/o${at}`, { body: '{}' })),
    );
    expect(replies.every(({ status }) => status === 200)).toBe(true);
    await until('the events', () => received.every((text) => text.match(/"type":"PUT"/g)?.length === 20));
    // A client that closes one of its streams ends only that watch.
    watches[0]!.close();
    await until('the end of one watch', () => test.watchers() === 49);
    session.destroy();
    await until('the end of all watches', () => test.watchers() === 0);
  });

  it('applies backpressure to each watch on its own', async () => {
    const session = open();
    const opened = jest.spyOn(test.engine, 'watch');
    const [slow, fast] = [0, 1].map(() => session.request({ ':path': `${NS}/watch` }));
    slow!.pause();
    let text = '';
    fast!.on('data', (chunk: Buffer) => (text += chunk.toString()));
    await until('the watches', () => test.watchers() === 2);
    // Each event exceeds the window of a stream.
    for (const id of ['first', 'last'])
      await send(session, 'PUT', `${NS}/objects/${id}`, { body: `{"body":"${'x'.repeat(200_000)}"}` });
    await until('the last event', () => text.includes('"id":"last"'));
    expect(test.watchers()).toBe(2);
    opened.mock.calls[0]![1].end('stalled');
    await until('the end of the slow watch', () => test.watchers() === 1);
  });

  it('stops while connections are open, after the running requests', async () => {
    const session = open();
    expect((await send(session, 'GET', '/health')).status).toBe(200);
    const watch = session.request({ ':path': `${NS}/watch` });
    let text = '';
    watch.on('data', (chunk: Buffer) => (text += chunk.toString()));
    await until('the watch', () => text.includes('BOOKMARK'));
    const closed = new Promise((resolve) => session.once('close', resolve));
    await server.stop();
    await closed;
    expect(text).toContain('"type":"END","reason":"draining"');
  });

  it('rejects foreign host names on a server without a key', async () => {
    const reply = await send(open(), 'GET', `${NS}/objects/a`, { headers: { ':authority': 'evil.example' } });
    expect([reply.status, (JSON.parse(reply.text) as { code: string }).code]).toEqual([
      403,
      'operation_denied',
    ]);
  });

  it('requires client certificates', async () => {
    await start({ TLS_CLIENT_CA_PATH: certificate.caPath });
    const { cert, key } = authority.issue('DNS:client');
    expect((await send(open(server.httpPort, { cert, key }), 'GET', '/health')).status).toBe(200);
    await expect(send(open(), 'GET', '/health')).rejects.toThrow();
    const probe = open(server.adminPort);
    expect((await send(probe, 'GET', '/health')).status).toBe(200);
    expect((await send(probe, 'GET', '/metrics')).status).toBe(403);
  });

  it('rejects further requests of a client that opens and resets streams rapidly', async () => {
    const attacker = tls.connect({
      ...{ port: server.httpPort, host: '127.0.0.1', ca: certificate.ca, ALPNProtocols: ['h2'] },
    });
    attacker.on('error', () => undefined);
    await new Promise((resolve) => attacker.once('secureConnect', resolve));
    const rejected = new Promise<void>((resolve) => {
      let received = Buffer.alloc(0);
      attacker.on('close', resolve).on('data', (chunk: Buffer) => {
        received = Buffer.concat([received, chunk]);
        for (let length = frameLength(received); length <= received.length; length = frameLength(received)) {
          if (received[3] === FrameType.goAway) resolve();
          received = received.subarray(length);
        }
      });
    });
    attacker.write(Buffer.concat([PREFACE, frame(FrameType.settings, 0, 0, [])]));
    let stream = 1;
    const attack = (): void => {
      if (attacker.destroyed) return;
      const frames: Buffer[] = [];
      for (const last = stream + 200; stream < last; stream += 2) {
        frames.push(frame(FrameType.headers, END_OF_REQUEST, stream, GET_ROOT));
        frames.push(frame(FrameType.reset, 0, stream, [0, 0, 0, constants.NGHTTP2_CANCEL]));
      }
      attacker.write(Buffer.concat(frames));
      setImmediate(attack);
    };
    attack();
    await rejected;
    attacker.destroy();
    expect((await send(open(), 'GET', '/health')).text).toBe('ok');
  });

  it('limits the streams of a connection and the size of headers', async () => {
    const session = open();
    await new Promise((resolve) => session.once('remoteSettings', resolve));
    expect(session.remoteSettings).toMatchObject({
      maxConcurrentStreams: SERVER_LIMITS.streamsPerConnection,
      maxHeaderListSize: SERVER_LIMITS.headerBytes,
    });
    const flood = Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`x-${at}`, 'x'.repeat(4_000)]));
    await expect(send(session, 'GET', '/health', { headers: flood })).rejects.toThrow();
    expect((await send(open(), 'GET', '/health')).text).toBe('ok');
  });
});
