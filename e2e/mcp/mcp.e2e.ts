import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { Client } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import { entity, type Graph, MCP_VARIANTS, McpClient } from '../launcher/mcp-clients';
import { place } from '../launcher/namespace-admin';

// Goal: tools and resources work on every transport, with bounded results and without lost writes.
// Method: the official client, real nodes, and real `agentstate mcp` processes.

const GRAPH_URI = 'memory://knowledge-graph';
const scratch = new Scratch();
let url: string;
let ns: string;
let tests = 0;
beforeAll(async () => ({ url } = await scratch.start({ dataDir: await scratch.folder() })));
beforeEach(() => void (ns = `agent://test-${tests++}`));
afterAll(() => scratch.clear());

const names = (count: number, prefix = 'n'): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}${1_000 + index}`);
const sorted = (items: readonly unknown[]): string[] => items.map((item) => JSON.stringify(item)).sort();

describe.each(MCP_VARIANTS)('over $transport with the protocol of $protocol', (variant) => {
  const id = 'tasks/größe 😀?#%';

  test('an agent writes with versions and leases', async () => {
    const mcp = await McpClient.connect(url, { ns, ...variant });
    const { commit_seq: first } = await mcp.call('put', { id, body: { status: 'new' }, if_match: 0 });
    await expect(mcp.call('put', { id, body: 1, if_match: 0 })).rejects.toThrow('precondition_failed');
    await mcp.call('put', { id, body: { status: 'open' }, if_match: first });
    await expect(mcp.call('put', { id, body: 1, if_match: first })).rejects.toThrow('current_commit_seq');
    await expect(mcp.call('put', { id, body: 1, ifMatch: first })).rejects.toThrow('Invalid arguments');
    expect(await mcp.call('get', { id, at_seq: first })).toMatchObject({ body: { status: 'new' } });

    const filter = { where: { '$.status': 'open' } };
    expect(await mcp.call('query', filter)).toMatchObject({ objects: [{ id }] });
    const { lease } = await mcp.call('claim', { filter });
    expect(await mcp.call('claim', { filter })).toEqual({ object: null, lease: null });
    await expect(mcp.call('delete', { id, lease: { key: id, token: 1 } })).rejects.toThrow('fence_stale');
    await mcp.call('delete', { id, lease });
    await expect(mcp.call('get', { id })).rejects.toThrow('not_found');
    expect(await mcp.call('history', { id })).toMatchObject({
      versions: [{ deleted: true }, { attempts: 1 }, {}, { commit_seq: first }],
    });
  });

  test('resources report changes until their subscription ends', async () => {
    const mcp = await McpClient.connect(url, { ns, ...variant });
    const objects = new Client(url).namespace(ns);
    const uri = `agentstate://objects/${encodeURIComponent(id)}`;
    await expect(mcp.official.readResource({ uri })).rejects.toThrow('not found');
    const unsubscribe = await mcp.subscribe(uri);
    const object = await objects.put({ id, body: 1 });
    await until('a notification', () => mcp.updated.length > 0);
    expect((await mcp.official.listResources()).resources).toMatchObject([{ uri: GRAPH_URI }, { uri }]);
    expect((await mcp.official.readResource({ uri })).contents).toMatchObject([
      { text: JSON.stringify(object) },
    ]);

    await unsubscribe();
    await mcp.subscribe(GRAPH_URI);
    await objects.delete(id);
    await mcp.call('create_entities', { entities: [entity('a')] });
    await until('another notification', () => mcp.updated.length > 1);
    expect(mcp.updated).toEqual([uri, GRAPH_URI]);
    await mcp.official.close();
    await until(
      'the end of the watch',
      async () => !/^watch_clients\S* [1-9]/m.test(await (await fetch(`${url}/metrics`)).text()),
    );
  });
});

describe('results are bounded, and their pages are complete', () => {
  let mcp: McpClient;
  beforeEach(async () => (mcp = await McpClient.connect(url, { ns, maxTokens: 2_000 })));
  afterEach(() => expect(mcp.largestBytes).toBeLessThanOrEqual(6_000));

  test('for objects and errors', async () => {
    const objects = new Client(url).namespace(ns);
    await objects.batch(names(50).map((id) => ({ op: 'put', id, body: 'word ü '.repeat(50) })));
    const large = await objects.put({ id: 'large', body: '"😀\n'.repeat(3_000) });
    const found = (await mcp.pages<{ objects: object[] }>('query', { limit: 1_000 })).flatMap(
      (page) => page.objects,
    );
    expect(found).toMatchObject(['large', ...names(50)].map((id) => ({ id })));
    const ranked = await mcp.pages<{ results: object[] }>('search', { text: 'word' });
    expect(ranked.flatMap((page) => page.results)).toMatchObject(names(50).map((id) => ({ object: { id } })));
    expect(await mcp.call('history', { id: 'large' })).toHaveProperty('versions.0.truncated');
    expect(await mcp.call('claim')).toHaveProperty('object.truncated');
    let json = '';
    for (let offset: unknown = 0; offset !== undefined;) {
      const result = await mcp.call('get', { id: 'large', at_seq: large.commit_seq, offset });
      json += result['part'] as string;
      offset = result['next_offset'];
    }
    expect(JSON.parse(json)).toEqual(large);
    await expect(mcp.call('create_entities', { entities: Array(300_000).fill({}) })).rejects.toThrow(
      /entities\[0\]\S+$/,
    );
    await expect(mcp.call('read_graph', { cursor: 'x' })).rejects.toThrow('cursor is invalid');
  });

  test('for the graph', async () => {
    const writer = await McpClient.connect(url, { ns });
    const entities = [
      entity('hub', ...names(2_000, 'fact ')),
      ...names(200).map((name) => entity(name, 'x')),
    ];
    const relations = names(200).flatMap((name) => [
      { from: 'hub', to: name, relationType: 'has' },
      { from: name, to: 'hub', relationType: 'in' },
    ]);
    await writer.call('create_entities', { entities });
    await writer.call('create_relations', { relations });
    const facts = (list: Graph['entities']): string[] =>
      list.flatMap(({ name, observations }) => observations.map((one) => name + one));
    for (const [tool, args, count] of [
      ['read_graph', {}, 201],
      ['search_nodes', { query: 'THING' }, 201],
      ['open_nodes', { names: [...names(200), 'hub'] }, 201],
      ['open_nodes', { names: [...names(2), 'hub'] }, 3],
    ] as const) {
      const pages = await mcp.pages<Graph>(tool, args);
      expect(facts(pages.flatMap((page) => page.entities))).toEqual(facts(entities.slice(0, count)));
      expect(sorted(pages.flatMap((page) => page.relations))).toEqual(sorted(relations));
    }
    await mcp.call('delete_entities', { entityNames: ['hub'] });
    expect(await new Client(url).count(ns, { type: 'relation' })).toBe(0);
  });

  test('for entities that together exceed a request and a response of the HTTP API', async () => {
    const writer = await McpClient.connect(url, { ns });
    for (const name of names(6))
      await writer.call('create_entities', { entities: [entity(name, 'x'.repeat(800_000))] });
    await mcp.call('add_observations', {
      observations: names(6).map((entityName) => ({ entityName, contents: ['last'] })),
    });
    const tooMuch = { entityName: 'n1000', contents: ['y'.repeat(800_000)] };
    await expect(mcp.call('add_observations', { observations: [tooMuch] })).rejects.toThrow(
      'payload_too_large',
    );
    const pages = await mcp.pages<Graph>('open_nodes', { names: names(6) });
    const observations = pages.flatMap((page) => page.entities).flatMap((one) => one.observations);
    expect(observations.map((text) => text.slice(-11))).toEqual(
      names(6).flatMap(() => ['[truncated]', 'last']),
    );
  });
});

test('search finds entities by words, and objects by vectors', async () => {
  await new Client(url).configureSearch(ns, { vector: { path: '$.embedding', dimensions: 2 } });
  const mcp = await McpClient.connect(url, { ns });
  await mcp.call('create_entities', { entities: [entity('Ada', 'has allergies'), entity('Bob')] });
  await mcp.call('put', { id: 'note', body: { text: 'allergy', embedding: [1, 0] } });
  expect(await mcp.call('search', { text: 'allergy', filter: { type: 'entity' } })).toMatchObject({
    results: [{ object: { body: { name: 'Ada' } } }],
  });
  expect(await mcp.call('search', { vector: [1, 0] })).toMatchObject({
    results: [{ score: 1, object: { id: 'note' } }],
  });
  await expect(mcp.call('search')).rejects.toThrow('invalid_request');
});

test.each([undefined, {}, { prefix: '', tags: {} }, { where: { '$.status': { ne: 'done' } } }])(
  'claim with the filter %j leases all tasks in order, and no memory',
  async (filter) => {
    const mcp = await McpClient.connect(url, { ns });
    const claim = async (args: Record<string, unknown>): Promise<string | undefined> =>
      (await mcp.call<{ object: { id: string } | null }>('claim', args)).object?.id;
    await mcp.call('create_entities', { entities: [entity('Ada')] });
    await mcp.call('create_relations', { relations: [{ from: 'Ada', to: 'Ada', relationType: 'is' }] });
    await mcp.call('put', { id: 'memory/food', type: 'note', body: 'Ada avoids peanuts' });
    const tasks = ['a', 'mail', 'memo', 'memory-leak', 'memory2', 't1', 't2', 't\u{10ffff}x', '😀'];
    // A task may have the fields of an entity.
    await new Client(url).namespace(ns).batch(tasks.map((id) => ({ op: 'put', id, body: entity(id) })));
    for (const id of [...tasks, undefined]) expect(await claim({ filter })).toBe(id);
    expect(await claim({ filter: { type: 'entity' } })).toBe('memory/entities/Ada');
  },
);

test('search_nodes finds substrings, and then the best matches for the words', async () => {
  const mcp = await McpClient.connect(url, { ns });
  const found = async (query: string): Promise<string[]> =>
    (await mcp.call<Graph>('search_nodes', { query })).entities.map(({ name }) => name);
  const entities = [entity('Bob', 'sells peanuts'), entity('Zoe', 'has allergies to peanuts'), entity('Eve')];
  const relations = [{ from: 'Eve', to: 'Zoe', relationType: 'knows' }];
  await mcp.call('create_entities', { entities });
  await mcp.call('create_relations', { relations });
  expect(await mcp.call('search_nodes', { query: 'peanut allergy' })).toEqual({
    entities: [entities[1], entities[0]],
    relations,
  });
  await mcp.call('create_entities', { entities: [entity('Leaflet', 'explains a peanut allergy')] });
  expect(await found('peanut allergy')).toEqual(['Leaflet', 'Zoe', 'Bob']);
  expect(await found('LLERG')).toEqual(['Zoe', 'Leaflet']);

  await new Client(url).configureSearch(ns, { text: [] });
  expect(await mcp.call('search_nodes', { query: 'peanut allergy' })).toMatchObject({
    entities: [{ name: 'Leaflet' }],
    warning: expect.stringContaining('text search is off') as unknown,
  });
});

test('concurrent servers lose no write, and report each addition once', async () => {
  const servers = await Promise.all(
    MCP_VARIANTS.map((variant) => McpClient.connect(url, { ns, ...variant })),
  );
  const created = await Promise.all(
    servers.map((mcp) =>
      mcp.call<Graph>('create_entities', { entities: [entity('shared', ...names(20, 'old'))] }),
    ),
  );
  expect(created.flatMap(({ entities }) => entities)).toHaveLength(1);
  const added = await Promise.all(
    servers.flatMap((mcp, server) =>
      names(20, '').map(async (round) => {
        const name = `${server}-${round}`;
        const { results } = await mcp.call<{ results: { addedObservations: string[] }[] }>(
          'add_observations',
          {
            observations: [{ entityName: 'shared', contents: [name, `all-${round}`] }],
          },
        );
        await mcp.call('delete_observations', {
          deletions: [{ entityName: 'shared', observations: [`old${round}`] }],
        });
        const { entities } = await mcp.call<Graph>('create_entities', {
          entities: [entity(name), entity(`all-${round}`)],
        });
        await mcp.call('create_relations', {
          relations: [{ from: name, to: 'shared', relationType: 'uses' }],
        });
        return { observations: results[0]!.addedObservations, entities: entities.map((one) => one.name) };
      }),
    ),
  );
  const expected = sorted(['0-', '1-', '2-', '3-', 'all-'].flatMap((prefix) => names(20, prefix)));
  const { entities, relations } = await servers[0]!.call<Graph>('read_graph');
  expect(sorted(entities[0]!.observations)).toEqual(expected);
  expect(sorted(added.flatMap((one) => one.observations))).toEqual(expected);
  expect(sorted(added.flatMap((one) => one.entities))).toEqual(expected);
  expect([entities.length, relations.length]).toEqual([101, 80]);
});

test('any node serves any call, within the regions of the namespace', async () => {
  await Cluster.with({ nodes: 3, regions: ['eu', 'eu', 'us'] }, async ({ up: nodes }) => {
    let requests = 0;
    const balanced: typeof fetch = (_, init) => fetch(`${nodes[requests++ % 3]!.url}/mcp`, init);
    const older = await McpClient.connect(url, { protocol: 2025, fetch: balanced });
    const newer = await McpClient.connect(url, { protocol: 2026, fetch: balanced });
    await newer.subscribe(GRAPH_URI);
    for (const name of names(3)) await older.call('create_entities', { entities: [entity(name)] });
    expect((await newer.call<Graph>('read_graph')).entities).toHaveLength(3);
    await until('a notification', () => newer.updated.length > 0);
    // Only one node has the stream of the older client. The others must not accept a subscription.
    const outcomes = await Promise.allSettled(nodes.map(() => older.subscribe(GRAPH_URI)));
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);

    const outside = await McpClient.connect(nodes[2]!.url, { ns, protocol: 2026 });
    const { closed } = await outside.official.listen({ resourceSubscriptions: [GRAPH_URI] });
    await place(nodes[0]!, ns, { regions: ['eu'], replicas: 1 });
    expect(await closed).toBe('remote');
    await expect(outside.call('read_graph')).rejects.toThrow('region_not_allowed');
  });
});

test('a stdio server keeps its subscriptions while its node restarts', async () => {
  await Cluster.with({ nodes: 1 }, async ({ up: [node] }) => {
    const mcp = await McpClient.connect(node!.url, { ns, transport: 'stdio' });
    await mcp.subscribe(GRAPH_URI);
    await node!.restart();
    await mcp.call('create_entities', { entities: [entity('a')] });
    await until('a notification', () => mcp.updated.length > 0);
  });
});

test('the documented configurations share one memory', async () => {
  const root = path.join(__dirname, '../..');
  const page = (await readFile(path.join(root, 'docs/frameworks/mcp.md'), 'utf8'))
    .replaceAll('http://127.0.0.1:8080', url)
    .replaceAll('/path/to/agentstate', root);
  // first-run.e2e.ts covers the first one, which has a node of its own.
  const [, http, stdio] = [...page.matchAll(/```json\n([^`]+)/g)].map(
    ([, json]) =>
      (JSON.parse(json!) as { mcpServers: { memory: { url: string; command: string } } }).mcpServers.memory,
  );
  const writer = await McpClient.over(new StreamableHTTPClientTransport(new URL(http!.url)));
  const reader = await McpClient.over(new StdioClientTransport(stdio!));
  await writer.call('create_entities', { entities: [entity('a')] });
  expect(await reader.call('read_graph')).toEqual({ entities: [entity('a')], relations: [] });
});

test.each(['--ns=!', '--max-tokens=1', '--endpoint=ftp://a'])('%s is a usage error', async (option) => {
  expect(await agentstate(['mcp', '--ns=a', option])).toMatchObject({ code: 2, out: '' });
});

test('the program starts without the MCP library', async () => {
  const program = await readFile(path.join(__dirname, '../../dist/program/agentstate.js'), 'latin1');
  expect(/node_modules\/(@modelcontextprotocol|zod)\//.test(program)).toBe(false);
});
