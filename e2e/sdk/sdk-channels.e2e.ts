import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import {
  Client,
  ConnectionError,
  NotFoundError,
  PreconditionFailedError,
  ProtocolError,
} from '../../sdks/typescript/client/src';
import {
  exposeNodeDispatcher,
  GLOBAL_DISPATCHER,
  observeSharedRequests,
} from '../../sdks/typescript/client/testing/node-dispatcher';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

interface Relay {
  readonly url: string;
  openings: number;
  frames: number;
  /** Returns the bytes that the client receives instead of a response, or `undefined` to close its connection. */
  onResponse: (bytes: Buffer, isOnChannel: boolean) => Buffer | undefined;
}

/**
 * Goal: a busy client with default options moves to a channel, and its program can't tell. Method: a real node behind a
 * TCP relay, which counts frames and changes or drops responses. Unless it acts as a gateway, it hides from the node by
 * putting its own address into the client's probe.
 */
describe('channels of the TypeScript SDK', () => {
  const scratch = new Scratch();
  const servers: Server[] = [];
  const sockets: Socket[] = [];
  let port: number;
  beforeAll(async () => {
    port = (await scratch.start({ dataDir: await scratch.folder() })).port;
  });
  beforeEach(exposeNodeDispatcher);
  afterEach(() => jest.restoreAllMocks());
  afterAll(async () => {
    for (const socket of sockets) socket.destroy();
    for (const server of servers) server.close();
    await scratch.clear();
  });

  async function startRelay({ isGateway = false } = {}): Promise<Relay> {
    const server = createServer({ noDelay: true }, (client) => {
      const node = connect({ port, host: '127.0.0.1', noDelay: true });
      let isChannel = false;
      sockets.push(client, node);
      const forward = (bytes: Buffer): void => {
        if (bytes.toString('latin1').startsWith('CONNECT ')) relay.openings++;
        if ((isChannel = bytes[0] === 0)) relay.frames++;
        const [given, own] = [client.remotePort, node.localPort].map((one) => `client: 127.0.0.1 ${one}\r`);
        const hides = !isGateway && bytes.includes(`${given}`);
        node.write(hides ? bytes.toString().replace(`${given}`, `${own}`) : bytes);
      };
      node.once('connect', () => client.on('data', forward));
      node.on('data', (bytes) => {
        const changed = relay.onResponse(bytes, isChannel);
        if (changed) client.write(changed);
        else client.destroy();
      });
      client.on('error', () => undefined).on('close', () => node.destroy());
      node.on('error', () => undefined).on('close', () => client.destroy());
    });
    servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const relay: Relay = { url, openings: 0, frames: 0, onResponse: (bytes) => bytes };
    return relay;
  }

  /** Puts objects until one has used a channel. */
  async function becomeBusy(client: Client, relay: Relay, maxPuts = 1_000): Promise<void> {
    const { frames } = relay;
    for (let puts = 0; puts < maxPuts && relay.frames === frames; puts++)
      await client.put('busy', { id: 'a' });
  }

  test('carry puts, gets, queries, shared requests and their errors', async () => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null, actor: 'Zoë €' });
    const objects = client.namespace('agent://channel');
    const large = 'ü'.repeat(300_000);
    await objects.put({ id: 'large', body: large });
    await becomeBusy(client, relay);
    const { frames } = relay;

    const stored = await objects.put({ id: '../a?b ü', body: { big: 2n ** 64n } });
    expect(await objects.get('../a?b ü')).toEqual(stored);
    expect(stored).toMatchObject({ by: 'Zoë €', body: { big: 2n ** 64n } });
    await expect(objects.get('..')).rejects.toThrow(NotFoundError);
    await expect(objects.put({ id: 'large' }, { ifMatch: 1e6 })).rejects.toThrow(PreconditionFailedError);
    expect((await objects.get('large')).body).toBe(large);
    expect(await objects.count({ prefix: '..' })).toBe(1);
    const together = await Promise.all(['x', 'y', 'z'].map((id) => objects.put({ id })));
    expect(together.map(({ id }) => id)).toEqual(['x', 'y', 'z']);
    expect(relay.frames - frames).toBe(7);

    await objects.put({ id: 'large', body: large });
    expect(await objects.history('large').all()).toHaveLength(2);
    expect(relay.frames - frames).toBe(7);
    const small = new Client(relay.url, { token: null, maxResponseBytes: 1_000 });
    await expect(small.get('agent://channel', 'large')).rejects.toThrow(ProtocolError);
    expect((await small.get('agent://channel', 'x')).id).toBe('x');
  });

  test.each([
    ['lost', () => undefined],
    ['corrupt', (bytes: Buffer) => bytes.fill(0x78, 8)],
  ])('apply a write once if its response is %s', async (name, change) => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null, retry: { baseDelayMs: 1 } });
    for (const ids of [['alone'], ['shared-1', 'shared-2']]) {
      relay.onResponse = (bytes) => bytes;
      await becomeBusy(client, relay);
      let changed = 0;
      relay.onResponse = (bytes, isOnChannel) => (isOnChannel && ++changed ? change(bytes) : bytes);
      await Promise.all(ids.map((id) => client.put(name, { id })));
      expect(changed).toBeGreaterThan(0);
      for (const id of ids) expect(await client.history(name, id).all()).toHaveLength(1);
    }
  });

  test('never give the response of an aborted call to the next one', async () => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null });
    await client.put('busy', { id: 'b' });
    await becomeBusy(client, relay);
    const controller = new AbortController();
    relay.onResponse = (bytes) => (controller.abort(new Error('no longer needed')), bytes);
    await expect(client.get('busy', 'a', { signal: controller.signal })).rejects.toThrow('no longer needed');
    expect((await client.get('busy', 'b')).id).toBe('b');
  });

  test.each([
    [
      'refuses them',
      /^HTTP\/1.1 200 OK\r\nx-agentstate-channel: 1/,
      'HTTP/1.1 405 No\r\ncontent-length: 0',
      1,
    ],
    ['opens them at another node', /(?<=channel: 1\r\nx-agentstate-instance: )\S+/, 'other', 1],
    ['is an older node', /x-agentstate-direct: 1\r\n/, '', 0],
  ])('are not used if the endpoint %s', async (_, pattern, replacement, openings) => {
    const relay = await startRelay();
    relay.onResponse = (bytes) => Buffer.from(bytes.toString().replace(pattern, replacement));
    await becomeBusy(new Client(relay.url, { token: null }), relay, 60);
    expect(relay).toMatchObject({ openings, frames: 0 });
  });

  test('carry many waits for runs on one connection, and an aborted one disturbs no other', async () => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null, retry: { maxRetries: 0 } });
    await becomeBusy(client, relay);
    const runs = client.runs('waited');
    // On a busy machine, a request could otherwise become overdue.
    jest.spyOn(performance, 'now').mockReturnValue(performance.now());
    const { frames } = relay;
    const sent = [];
    for (let count = 0; count < 30; count++) sent.push(await runs.send(`thread-${count}`, count));
    expect(relay.frames - frames).toBe(30);
    const connections = sockets.length;
    const controller = new AbortController();
    const aborted = runs.wait(sent[0]!.id, { signal: controller.signal });
    const waits = sent.map(({ id }) => runs.wait(id));
    await runs.get(sent[0]!.id);
    controller.abort(new Error('no longer needed'));
    await expect(aborted).rejects.toThrow('no longer needed');
    const direct = new Client(`http://127.0.0.1:${port}`, { token: null }).runs('waited');
    for (const { id } of sent) await direct.stop(id);
    expect((await Promise.all(waits)).map(({ input, status }) => [input, status])).toEqual(
      sent.map(({ input }) => [input, 'stopped']),
    );
    expect([relay.openings, sockets.length]).toEqual([1, connections]);
  });

  test('leave a large run to HTTP, so that it delays no other response', async () => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null });
    const runs = client.runs('large');
    const { id, input } = await runs.send('thread', 'x'.repeat(100_000));
    await becomeBusy(client, relay);
    const onChannel: number[] = [];
    relay.onResponse = (bytes, isOnChannel) => (isOnChannel && onChannel.push(bytes.length), bytes);
    const waiting = runs.wait(id);
    await runs.stop(id);
    expect(await waiting).toMatchObject({ status: 'stopped', input });
    expect(await runs.get(id)).toMatchObject({ status: 'stopped', input });
    expect(new Set(onChannel.map((bytes) => bytes < 1_000))).toEqual(new Set([true]));
  });

  test('carry one request at a time, and no runs, to a node that announces no numbers', async () => {
    const relay = await startRelay();
    const heads: string[] = [];
    relay.onResponse = (bytes, isOnChannel) => {
      if (isOnChannel) heads.push(bytes.toString('latin1', 8, 8 + bytes.readUInt32BE(0)));
      return isOnChannel
        ? bytes
        : Buffer.from(bytes.toString().replace(/x-agentstate-channel-requests.*\r\n/, ''));
    };
    const client = new Client(relay.url, { token: null });
    await becomeBusy(client, relay);
    const { id } = await client.runs('older').send('thread', 1);
    await client.runs('older').get(id);
    expect(heads.map((head) => (JSON.parse(head) as unknown[]).length)).toEqual([2]);
    await Promise.all(['x', 'y'].map((ns) => client.put(ns, { id: 'a' })));
    expect(heads).toHaveLength(2);
  });

  test.each([
    ['a get', (client: Client) => client.get('busy', 'a')],
    ['an overdue send', (client: Client) => client.runs('stuck').send('first', 1)],
  ])('put no request of runs behind %s', async (name, call) => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null });
    await becomeBusy(client, relay);
    const held: Buffer[] = [];
    relay.onResponse = (bytes, isOnChannel) => (isOnChannel ? (held.push(bytes), Buffer.alloc(0)) : bytes);
    const { frames } = relay;
    const stuck = call(client);
    await until('the held response', () => held.length > 0);
    const clock = jest
      .spyOn(performance, 'now')
      .mockReturnValue(performance.now() + (name === 'a get' ? 0 : 300));
    const sent = await client
      .runs('stuck')
      .send('second', 2)
      .finally(() => clock.mockRestore());
    expect([sent.input, relay.frames - frames]).toEqual([2, 1]);
    for (const socket of sockets) socket.destroy();
    relay.onResponse = (bytes) => bytes;
    await stuck;
  });

  test('wait for a run that they have just sent with one request', async () => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null, retry: { maxRetries: 0 } });
    await becomeBusy(client, relay);
    const runs = client.runs('just-sent');
    const { id } = await runs.send('thread', 1);
    const clock = jest.spyOn(performance, 'now').mockReturnValue(performance.now());
    const statuses: string[] = [];
    relay.onResponse = (bytes) => (
      statuses.push(...(bytes.toString().match(/"status":"\w+"/g) ?? [])),
      bytes
    );
    const waiting = runs.wait(id);
    await runs.get('missing').catch(() => undefined);
    await new Client(`http://127.0.0.1:${port}`, { token: null }).runs('just-sent').stop(id);
    await waiting;
    expect(statuses).toEqual(['"status":"stopped"']);

    const earlier = await runs.send('thread', 2);
    clock.mockReturnValue(performance.now() + 2_000);
    relay.onResponse = () => undefined;
    await expect(runs.wait(earlier.id).finally(() => clock.mockRestore())).rejects.toThrow(ConnectionError);
  });

  test('are not requested from a gateway that changes no byte', async () => {
    const relay = await startRelay({ isGateway: true });
    await becomeBusy(new Client(relay.url, { token: null }), relay, 60);
    expect(relay).toMatchObject({ openings: 0, frames: 0 });
  });

  test('are not opened to another address than the dispatcher reaches', async () => {
    const [named, reached] = [await startRelay(), await startRelay()];
    const Agent = (Reflect.get(globalThis, GLOBAL_DISPATCHER) as object).constructor as new (
      options: object,
    ) => object;
    const redirect = (_: unknown, done: (error: null, socket: Socket) => void): void => {
      const socket = connect(Number(new URL(reached.url).port), '127.0.0.1', () => done(null, socket));
    };
    const client = new Client(named.url, { token: null });
    await client.put('busy', { id: 'a' });
    Reflect.set(globalThis, GLOBAL_DISPATCHER, new Agent({ connect: redirect }));
    await becomeBusy(client, named, 60);
    expect(named).toMatchObject({ openings: 0, frames: 0 });
  });

  test('are not used while the program traces undici or has its own dispatcher', async () => {
    const relay = await startRelay();
    const client = new Client(relay.url, { token: null });
    await becomeBusy(client, relay);
    const { frames } = relay;
    const tracer = jest.fn();
    subscribe('undici:request:create', tracer);
    await client.get('busy', 'a').finally(() => unsubscribe('undici:request:create', tracer));
    expect(tracer).toHaveBeenCalledTimes(1);
    observeSharedRequests();
    await client.get('busy', 'a');
    expect([frames, relay.frames]).toEqual([1, 1]);
  });
});
