import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { ApiError, Client, type Namespace } from '../../sdks/typescript/client/src';
import { observeSharedRequests } from '../../sdks/typescript/client/testing/node-dispatcher';
import { Scratch } from '../../tools/launcher/scratch';

/** They differ between two runs. */
const VARYING = new Set([
  'ns',
  'ts',
  'commit',
  'commit_seq',
  'created_seq',
  'created_at',
  'current_commit_seq',
  'next_offset',
  'request_id',
  'instance',
]);
const IDS = ['plain', '.', '..', 'a/b?c#d%2F', 'Ü€😀', 'quote"\\', ' spaces '];
const BYTES = Uint8Array.from({ length: 256 }, (_, byte) => byte);

/**
 * Goal: a program can't tell whether its calls share requests. Method: the same concurrent calls with and without sharing,
 * against a real node, directly and through gateways without the route.
 */
describe('shared requests', () => {
  const scratch = new Scratch();
  const gateways: Server[] = [];
  let url: string;
  let expected: unknown;
  beforeAll(async () => {
    url = (await scratch.start({ dataDir: await scratch.folder() })).url;
    const shared = observeSharedRequests();
    expected = await outcomesOf(
      new Client(url, { token: null, actor: 'Zoë', shareRequests: false }),
      'alone',
    );
    expect(shared.calls).toBe(0);
  });
  afterAll(async () => {
    for (const gateway of gateways) gateway.close().closeAllConnections();
    await scratch.clear();
  });

  /** Starts a gateway that refuses shared requests. Without their announcement, it looks like an older node. */
  async function gatewayOf(announces: boolean, onRefusal: () => void): Promise<string> {
    const gateway = createServer((incoming, response) => {
      if (incoming.url?.endsWith('/calls')) {
        onRefusal();
        return void response.writeHead(403).end('Forbidden');
      }
      const { method, url: path, headers } = incoming;
      const forwarded = request(url, { method, path, headers }, (answer) => {
        if (!announces) delete answer.headers['x-agentstate-calls'];
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      incoming.pipe(forwarded);
    });
    gateways.push(gateway);
    await once(gateway.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(gateway.address() as AddressInfo).port}`;
  }

  test.each([
    ['', Infinity],
    [', although responses are lost', 2],
  ])('have the results and errors of ordinary requests%s', async (_, lostEvery) => {
    const shared = observeSharedRequests(lostEvery);
    const client = new Client(url, { token: null, actor: 'Zoë', retry: { baseDelayMs: 1 } });
    expect(await outcomesOf(client, `shared-${lostEvery}`)).toEqual(expected);
    expect(shared.calls).toBeGreaterThanOrEqual(39);
  });

  test.each([
    ['does not announce the route', false, 0],
    ['refuses the route', true, 1],
  ])('are replaced by ordinary requests if the server %s', async (_, announces, refusals) => {
    let refused = 0;
    const client = new Client(await gatewayOf(announces, () => refused++), { token: null, actor: 'Zoë' });
    expect(await outcomesOf(client, `gateway-${refusals}`)).toEqual(expected);
    expect(refused).toBe(refusals);
  });

  test('return objects that are too large for one response', async () => {
    const shared = observeSharedRequests();
    const objects = new Client(url, { token: null }).namespace<string>('agent://large');
    const body = 'x'.repeat(900_000);
    await objects.put({ id: 'large', body });
    const read = await Promise.all(Array.from({ length: 12 }, () => objects.get('large')));
    expect(read.filter((object) => object.body === body)).toHaveLength(12);
    const patch = (at: number) => objects.patch('large', { tags: { [`tag${at}`]: 'set' } });
    await Promise.all([0, 1, 2, 3].map(patch));
    expect(await objects.history('large').all()).toHaveLength(5);
    expect(shared.calls).toBe(12);
  });
});

/** Runs rounds of concurrent calls that don't depend on each other, and returns all results and errors. */
async function outcomesOf(client: Client, name: string): Promise<unknown> {
  const objects = client.namespace(`agent://${name}`);
  const { commit_seq: version } = await objects.put({ id: 'versioned', body: 1 });
  const lease = await objects.lease('Schlüssel €');
  const text = await objects.stream('Ü/text').create({ contentType: 'text/plain' });
  const json = await objects.stream('json').create({ contentType: 'application/json' });
  const bytes = await objects.stream('..').create();
  const rounds = [
    () => [
      ...IDS.map((id) => objects.put({ id, body: { id, big: 2n ** 64n, text: 'a\nb\u2028' }, tags: { id } })),
      objects.put({ id: 'versioned', body: 2 }, { ifMatch: version }),
      objects.put({ id: 'absent', body: 1 }, { ifMatch: 1 }),
      objects.put({ id: 'fenced', body: 1 }, { lease }),
      objects.put({ id: 'stale', body: 1 }, { lease: { key: lease.key, token: lease.token + 1 } }),
      objects.put({ id: 'invalid', tags: { number: 1 as never } }),
      objects.put({ body: 'generated' }).then(({ body }) => body),
      objects.batch([{ op: 'put', id: 'batched', body: 1 }]),
      objects.batch([{ op: 'check', id: 'absent', if_match: 1 }]),
      text.append('\ufeffÜ\n😀'),
      json.append({ big: 2n ** 64n }),
      bytes.append(BYTES),
    ],
    () => [
      objects.patch('plain', { body: { text: null } }),
      objects.patch('.', [{ op: 'add', path: '/body/n', value: 1 }]),
      objects.patch('..', [{ op: 'test', path: '/body/id', value: 'other' }]),
      objects.patch('absent', { body: 1 }),
      objects.put({ id: 'fenced', body: 2 }, { ifNoneMatch: '*' }),
      objects.delete('batched').then(({ commit_seq: position }) => position > version),
      objects.delete('absent'),
      text.close('!'),
      json.close(),
    ],
    () => [text.append('late'), json.append('late'), bytes.append(BYTES)],
    () => [...IDS, 'versioned', 'fenced', 'stale', 'batched'].map((id) => objects.get(id)),
    () => [text.id, json.id, bytes.id].map((id) => contentOf(objects, id)),
  ];
  const outcomes: unknown[] = [];
  for (const round of rounds)
    outcomes.push(await Promise.all(round().map((call: Promise<unknown>) => call.catch(describeError))));
  await lease.release();
  return comparable(outcomes);
}

async function contentOf(objects: Namespace, id: string): Promise<unknown[]> {
  const chunks: unknown[] = [];
  for await (const chunk of objects.stream(id).read({ live: false }))
    chunks.push(chunk instanceof Uint8Array ? [...chunk] : chunk);
  return chunks;
}

function describeError(error: unknown): unknown {
  if (!(error instanceof ApiError)) throw error;
  const { name, problem, requestId } = error;
  return { name, ...problem, detail: problem.detail?.replace(/\d+/g, 'n'), hasId: requestId !== undefined };
}

/** Replaces the fields that differ between two runs by their types. */
function comparable(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(comparable);
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => [key, VARYING.has(key) ? typeof field : comparable(field)]),
  );
}
