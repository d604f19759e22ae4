import { execFile } from 'node:child_process';
import { cp, readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import * as fc from 'fast-check';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate } from '../launcher/agentstate';
import { entity, type Graph, McpClient } from '../launcher/mcp-clients';

// Goal: /mcp follows the protocol, and the graph tools can replace server-memory.
// Method: the official conformance suite, and the same random calls to both servers.

const run = promisify(execFile);
/** Only the prerelease of the suite covers the protocol of 2026. */
const PACKAGES = [
  'stable@npm:@modelcontextprotocol/conformance@0.1.16',
  'prerelease@npm:@modelcontextprotocol/conformance@0.2.0-alpha.12',
  '@modelcontextprotocol/server-memory@2026.8.31',
];
/** The other scenarios need the tools of the suite's example server, or optional features such as prompts. */
const SCENARIOS =
  /^server-(server-.*|ping|tools-list|resources-(list|subscribe|unsubscribe)|dns-rebinding-protection|sep-2164-.*|caching|http-header-validation)-\d{4}-/;
/** Single checks with the same needs. */
const NOT_APPLICABLE = /does not list the diagnostic tool|^prompts\/list returned/;
const SEED = 1;

const scratch = new Scratch();
let project: string;
let url: string;
beforeAll(async () => {
  project = await scratch.folder();
  await cp(path.join(__dirname, '../fixtures/mcp'), project, { recursive: true });
  await run('npm', ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', ...PACKAGES], {
    cwd: project,
  });
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
afterAll(() => scratch.clear());

test.each([
  ['stable', 10],
  ['prerelease', 68],
])('the %s conformance suite passes %d checks', async (suite, count) => {
  const results = await scratch.folder();
  const args = ['conformance.mjs', suite, 'server', '--url', `${url}/mcp`, '--suite', 'all', '-o', results];
  // The exit code includes the scenarios that don't apply.
  await run(process.execPath, args, { cwd: project }).catch(() => undefined);
  const checks: { readonly status: string; readonly errorMessage?: string }[] = [];
  for (const folder of (await readdir(results)).filter((name) => SCENARIOS.test(name)))
    checks.push(
      ...(JSON.parse(await readFile(path.join(results, folder, 'checks.json'), 'utf8')) as typeof checks),
    );
  expect(
    checks.filter(
      ({ status, errorMessage = '' }) => status === 'FAILURE' && !NOT_APPLICABLE.test(errorMessage),
    ),
  ).toEqual([]);
  expect(checks.filter(({ status }) => status === 'SUCCESS').length).toBe(count);
});

describe('compared with server-memory', () => {
  let file: string;
  let theirs: McpClient;
  beforeEach(async () => {
    file = path.join(await scratch.folder(), 'memory.jsonl');
    const args = [path.join(project, 'node_modules/@modelcontextprotocol/server-memory/dist/index.js')];
    const env = { MEMORY_FILE_PATH: file };
    theirs = await McpClient.over(
      new StdioClientTransport({ command: process.execPath, args, env, stderr: 'ignore' }),
    );
  });

  test('the nine tools have the same schemas, apart from cursors', async () => {
    const ignored = [
      '$schema',
      'title',
      'description',
      'execution',
      'additionalProperties',
      'cursor',
      'next_cursor',
    ];
    const toolsOf = async ({ official }: McpClient): Promise<unknown> =>
      JSON.parse(JSON.stringify((await official.listTools()).tools.slice(0, 9)), (key, value: unknown) =>
        ignored.includes(key) ? undefined : value,
      );
    expect(await toolsOf(await McpClient.connect(url, {}))).toEqual(await toolsOf(theirs));
  });

  test(`random calls have the same results (seed ${SEED})`, async () => {
    const ours = await McpClient.connect(url, { transport: 'stdio', ns: 'random' });
    // The client then validates results against their schemas.
    await ours.official.listTools();
    for (const [step, call] of fc.sample(calls(), { seed: SEED, numRuns: 500 }).entries()) {
      const [actual, expected] = await Promise.all(
        [ours, theirs].map(({ official }) => official.callTool(call)),
      );
      if (call.name === 'search_nodes') {
        // Further matches follow those of server-memory.
        const [all, exact] = [actual!.structuredContent as Graph, expected!.structuredContent as Graph];
        expect({ step, call, ...all, entities: all.entities.slice(0, exact.entities.length) }).toEqual({
          step,
          call,
          entities: exact.entities,
          relations: expect.arrayContaining([...exact.relations]) as unknown,
        });
      } else expect({ step, call, ...actual }).toEqual({ step, call, ...expected });
    }
    const resource = { uri: 'memory://knowledge-graph' };
    expect(await ours.official.readResource(resource)).toEqual(await theirs.official.readResource(resource));
  });

  test('an imported file gives the same graph', async () => {
    await theirs.call('create_entities', { entities: [entity('Zoë', 'a', 'b'), entity('Ada')] });
    await theirs.call('create_relations', { relations: [{ from: 'Zoë', to: 'Ada', relationType: 'knows' }] });
    const ours = await McpClient.connect(url, { ns: 'imported' });
    await ours.call('create_entities', { entities: [entity('Zoë', 'a')] });
    const { out } = await agentstate(['mcp', '--endpoint', url, '--ns', 'imported', '--import', file]);
    expect(out).toBe('new entities: 1, new relations: 1\n');
    expect(await ours.call('read_graph')).toEqual(await theirs.call('read_graph'));
  });
});

function calls(): fc.Arbitrary<{ name: string; arguments: Record<string, unknown> }> {
  const name = fc.constantFrom(
    'Ada',
    'ada',
    'a/b',
    '..',
    '',
    ' ',
    'Zoë 😀',
    '\0\n',
    '__proto__',
    'long'.repeat(150),
  );
  const text = fc.constantFrom('', 'A', 'tea', 'likes Tea', 'Ë', 'b/c', '"');
  const some = <Item>(item: fc.Arbitrary<Item>): fc.Arbitrary<Item[]> => fc.array(item, { maxLength: 3 });
  // server-memory stores an entity or a relation twice if one call contains it twice.
  const entities = fc.uniqueArray(fc.record({ name, entityType: text, observations: some(text) }), {
    selector: (one) => one.name,
  });
  const relations = fc.uniqueArray(
    fc.record({ from: name, to: name, relationType: fc.constantFrom('knows', 'b/c') }),
    {
      selector: (one) => JSON.stringify(one),
    },
  );
  const names = fc.oneof(
    some(name),
    some(name).map((few) => [...few, ...'0123456789bcdefgh']),
  );
  const tools: Record<string, Record<string, fc.Arbitrary<unknown>>> = {
    create_entities: { entities },
    create_relations: { relations },
    add_observations: { observations: some(fc.record({ entityName: name, contents: some(text) })) },
    delete_entities: { entityNames: names },
    delete_observations: { deletions: some(fc.record({ entityName: name, observations: some(text) })) },
    delete_relations: { relations },
    read_graph: {},
    search_nodes: { query: text },
    open_nodes: { names },
  };
  return fc.oneof(
    ...Object.entries(tools).map(([tool, args]) =>
      fc.record({ name: fc.constant(tool), arguments: fc.record(args) }),
    ),
  );
}
