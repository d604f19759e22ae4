import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { Client, type Namespace } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate, type CommandResult } from '../launcher/agentstate';
import { entity, type Graph, McpClient } from '../launcher/mcp-clients';

// Goal: MCP and the command line find memories by meaning, and neither lose one nor keep an outdated vector.
// Method: a real node, real processes, and an embeddings service whose vectors count the words of three topics.

const TOPICS = [/peanut|snack/g, /train|travel/g, /piano|music/g];
const KEY = 'secret-key';
const vectorOf = (text: string, model = 'small'): number[] => [
  ...TOPICS.map((topic) => text.match(topic)?.length ?? 0),
  ...(model === 'large' ? [0.1, 0.1] : [0.1]),
];

/** Runs before the service responds, and can return the status of a failure. */
let onRequest: (input: readonly string[]) => Promise<number | void> | number | void;
const service = createServer((request, response) => {
  void json(request).then(async (body) => {
    const { model, input } = body as { model: string; input: string[] };
    const isValid = request.url === '/v1/embeddings' && request.headers.authorization === `Bearer ${KEY}`;
    const status = isValid ? await onRequest(input) : 404;
    if (status) return response.writeHead(status, { 'retry-after': '0' }).end(`no vectors for ${KEY}`);
    return response.end(
      JSON.stringify({ data: input.map((text) => ({ embedding: vectorOf(text, model) })) }),
    );
  });
});

const scratch = new Scratch();
let url: string;
let ns: string;
let objects: Namespace;
let environment: Record<string, string>;
let tests = 0;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  await once(service.listen(0, '127.0.0.1'), 'listening');
  environment = {
    AGENTSTATE_ENDPOINT: url,
    AGENTSTATE_EMBEDDINGS_URL: `http://127.0.0.1:${(service.address() as AddressInfo).port}/v1/`,
    AGENTSTATE_EMBEDDINGS_MODEL: 'small',
    AGENTSTATE_EMBEDDINGS_API_KEY: KEY,
  };
});
beforeEach(() => {
  ns = `agent://test-${tests++}`;
  objects = new Client(url).namespace(ns);
  onRequest = () => undefined;
});
afterAll(async () => {
  service.close().closeAllConnections();
  await scratch.clear();
});

const ADA = 'memory/entities/Ada';
const withService = (): Promise<McpClient> => McpClient.connect(url, { ns, transport: 'stdio', environment });
const withoutService = (): Promise<McpClient> => McpClient.connect(url, { ns });
const run = (...args: string[]): Promise<CommandResult> => agentstate(args, { environment });
const search = (...args: string[]): Promise<CommandResult> => run('search', ns, '--limit=1', ...args);
const addVectors = (...args: string[]): Promise<CommandResult> =>
  run('mcp', '--ns', ns, '--add-vectors', ...args);
const storedVector = async (id: string): Promise<unknown> =>
  ((await objects.get(id)).body as { embedding?: unknown }).embedding;
const observe = (mcp: McpClient, text: string): Promise<object> =>
  mcp.call('add_observations', { observations: [{ entityName: 'Ada', contents: [text] }] });

test('memories are found by meaning without settings, and no result has a vector', async () => {
  const mcp = await withService();
  const entities = [entity('Bob', 'plays the piano'), entity('Ada', 'avoids peanuts')];
  expect(await mcp.call('create_entities', { entities })).toEqual({ entities });
  const body = { text: 'Eve takes the train', count: 1 };
  await mcp.call('put', { id: 'trip', body });
  expect((await mcp.call<Graph>('search_nodes', { query: 'snack' })).entities).toEqual(entities.toReversed());
  expect(await mcp.call('search', { text: 'travel' })).toHaveProperty('results.0.object.body', body);
  expect(JSON.parse((await search('travel')).out)).toHaveProperty('object.body', body);

  for (const reader of [mcp, await withoutService()]) {
    const results = [
      await reader.call('get', { id: 'trip' }),
      await reader.call('query'),
      await reader.call('history', { id: 'trip' }),
      await reader.call('search', { text: 'train' }),
      await reader.official.readResource({ uri: 'agentstate://objects/trip' }),
      ...(reader === mcp ? [await reader.call('claim')] : []),
    ];
    for (const result of results) expect(JSON.stringify(result)).toMatch(/^(?!.*embedding).*Eve takes/);
  }
});

test('the vector of another program is kept, and hidden only if it can be computed again', async () => {
  const [mcp, plain] = await Promise.all([withService(), withoutService()]);
  for (const embedding of [[1, 2], Buffer.alloc(64, 1).toString('base64')]) {
    await mcp.call('put', { id: ADA, body: { ...entity('Ada'), embedding } });
    await observe(mcp, 'likes music');
    expect(await plain.call('get', { id: ADA })).toHaveProperty('body.embedding', embedding);
    expect(await mcp.call('get', { id: ADA })).toHaveProperty('body', entity('Ada', 'likes music'));
  }
});

test('a changed text never keeps its old vector', async () => {
  const [mcp, plain] = await Promise.all([withService(), withoutService()]);
  await mcp.call('create_entities', { entities: [entity('Ada', 'peanut')] });
  await observe(mcp, 'train');
  expect(await storedVector(ADA)).toEqual(vectorOf('peanut train'));
  await mcp.call('delete_observations', { deletions: [{ entityName: 'Ada', observations: ['peanut'] }] });
  expect(await storedVector(ADA)).toEqual(vectorOf('train'));

  const copy = { ...((await objects.get(ADA)).body as object), observations: ['piano'] };
  await mcp.call('put', { id: 'copy', body: copy });
  expect(await storedVector('copy')).toEqual(vectorOf('piano'));
  await plain.call('put', { id: 'copy', body: copy });
  expect((await objects.get('copy')).body).toEqual(entity('Ada', 'piano'));
  await observe(plain, 'music');
  expect((await objects.get(ADA)).body).toEqual(entity('Ada', 'train', 'music'));
});

test('a write during the request for a vector is neither lost nor missing from the vector', async () => {
  const [mcp, plain] = await Promise.all([withService(), withoutService()]);
  await plain.call('create_entities', { entities: [entity('Ada')] });
  onRequest = async () => void (await observe(plain, 'train'));
  await observe(mcp, 'peanut');
  expect((await objects.get(ADA)).body).toMatchObject({
    observations: ['train', 'peanut'],
    embedding: vectorOf('train peanut'),
  });

  await plain.call('put', { id: 'note', body: { text: 'piano' } });
  onRequest = async () => void (await objects.put({ id: 'note', body: { text: 'train' } }));
  expect(await addVectors()).toMatchObject({
    out: 'new vectors: 0\n',
    err: 'agentstate: skipped note: another client has just changed it\n',
  });
});

test('while the service fails, memories are stored and found by words, with a warning', async () => {
  const mcp = await withService();
  await mcp.call('create_entities', { entities: [entity('Ada', 'piano')] });
  onRequest = () => 500;
  const warning = expect.stringContaining('status 500: no vectors for [key]') as unknown;
  expect(await observe(mcp, 'avoids peanuts')).toMatchObject({ warning });
  expect((await objects.get(ADA)).body).toEqual(entity('Ada', 'piano', 'avoids peanuts'));
  const put = await mcp.official.callTool({
    name: 'put',
    arguments: { id: 'trip', body: { text: 'trains' } },
  });
  expect(put).toMatchObject({ content: [{}, { text: warning }], structuredContent: { id: 'trip', warning } });
  expect(await mcp.call('search', { text: 'train' })).toMatchObject({
    results: [{ object: { id: 'trip' } }],
    warning,
  });
  expect(await mcp.call('search_nodes', { query: 'peanut allergy' })).toMatchObject({
    entities: [{ name: 'Ada' }],
    warning,
  });
  const trip = expect.stringContaining('"id":"trip"') as unknown;
  expect(await search('train')).toMatchObject({ code: 0, out: trip, err: warning });
  expect(await addVectors()).toMatchObject({ code: 1, err: warning });

  onRequest = () => undefined;
  expect(await addVectors()).toMatchObject({ code: 0, out: 'new vectors: 2\n' });
  expect(await search('travel')).toMatchObject({ out: trip, err: '' });
});

test('--add-vectors replaces missing and outdated vectors, also those of another model', async () => {
  const file = path.join(await scratch.folder(), 'memory.jsonl');
  const lines = [entity('Ada', 'peanut'), { from: 'Ada', to: 'Ada', relationType: 'is' }];
  await writeFile(file, lines.map((line) => JSON.stringify(line)).join('\n'));
  await objects.batch([
    { op: 'put', id: 'bad', body: { text: 'rejected' } },
    { op: 'put', id: 'expiring', body: { text: 'train' }, ttl_seconds: 3_600 },
    { op: 'put', id: 'foreign', body: { text: 'train', embedding: [1] } },
    { op: 'put', id: 'old', body: { text: 'train' } },
    { op: 'put', id: 'string', body: 'train' },
  ]);
  expect((await run('mcp', '--ns', ns, '--import', file)).out).toContain('new vectors: 1\n');
  await (await withService()).call('put', { id: 'new', body: { z: 'piano', a: ['music'] } });
  onRequest = (input) => (input.includes('rejected') ? 400 : undefined);
  expect(await addVectors()).toMatchObject({
    out: 'new vectors: 1\n',
    err: expect.stringMatching(/^.*skipped expiring: .*\n.*skipped bad: .*status 400.*\n$/) as unknown,
  });

  await objects.patch('old', { body: { text: 'piano' } });
  expect((await addVectors()).out).toBe('new vectors: 1\n');
  expect(await storedVector('old')).toEqual(vectorOf('piano'));

  expect((await search('peanut', '--embeddings-model=large')).out).toContain(ADA);
  expect((await addVectors('--embeddings-model=large')).out).toBe('new vectors: 3\n');
  expect((await search('snack', '--embeddings-model=large')).out).toContain(ADA);
});

test('--add-vectors outlasts a rate limit, shortens a long text, and skips one that breaks the service', async () => {
  const texts = { a: 'train', broken: 'crash', long: `piano${' '.repeat(2_000)}train` };
  for (const [id, text] of Object.entries(texts)) await objects.put({ id, body: { text } });
  const failures = [429, 503];
  onRequest = (input) => {
    if (failures.length > 0) return failures.shift();
    if (input.includes('crash')) return 500;
    return input.some((text) => text.length > 1_500) ? 413 : undefined;
  };
  const { code, out, err } = await addVectors();
  expect({ code, out }).toEqual({ code: 0, out: 'new vectors: 2\n' });
  expect(err).toMatch(/status 429.*; retrying in 0 s\n/);
  expect(err.match(/skipped.*/g)).toEqual([expect.stringMatching(/^skipped broken: .*status 500/)]);
  expect(err).not.toContain(KEY);
  expect(await storedVector('long')).toEqual(vectorOf('piano'));
  onRequest = () => undefined;
  expect((await addVectors()).out).toBe('new vectors: 1\n');
});

test.each([
  [{ vector: { path: '$.v', dimensions: 4, metric: 'dot' } }, 'snack', /^$/],
  [{ text: [], vector: { path: '$.v', dimensions: 4 } }, 'snack', /^$/],
  [{ vector: { path: '$.v', dimensions: 2 } }, 'peanut', /words only.*must have 2 dimensions/],
] as const)('a search follows the settings %j', async (settings, text, warning) => {
  await new Client(url).configureSearch(ns, settings);
  for (const id of ['music', 'peanut']) await objects.put({ id, body: { text: id, v: vectorOf(id) } });
  const { out, err } = await search(text);
  expect(err).toMatch(warning);
  expect(JSON.parse(out)).toHaveProperty('object.id', 'peanut');
});

test('an object that leaves no room for a vector is stored without one', async () => {
  const body = { text: 'x'.repeat(1_048_540) };
  await (await withService()).call('put', { id: 'large', body });
  expect(await storedVector('large')).toBeUndefined();
});
