import { ScriptedNode } from '../../test/scripted-node';

/**
 * Goal: namespace commands send the settings and show the placement. Method: run the program against a small HTTP
 * server.
 */
const PINNED = {
  ns: 'agent://demo',
  regions: ['eu', 'us'],
  replicas: 3,
  read_replicas: { eu: 1 },
  max_qps: 5,
  max_bytes: null,
  history_retention_seconds: 60,
  history_retention_commits: null,
  indexes: ['$.a,b', '$.c'],
  indexes_building: ['$.c'],
  group_id: 2,
  state: 'active',
  under_replicated: true,
};
const SHOWN = `NAMESPACE     REGIONS  REPLICAS           READERS  GROUP  STATE   LIMITS            INDEXES
agent://demo  eu,us    3 (too few nodes)  eu=1     2      active  qps=5,history=1m  $.a,b,$.c (building)
`;

const node = new ScriptedNode(PINNED);
const run = (line: string) => node.run(`namespaces ${line}`.split(' '));
const received = (): readonly string[] =>
  node.received.map(({ method, url, body }) => `${method} ${url} ${body}`.trim());

const PATH = '/admin/namespaces/agent%3A%2F%2Fdemo';

test('set sends the settings and prints the result', async () => {
  const line =
    'set agent://demo --regions eu,us --replicas 3 --read-replicas eu=1 --max-qps 5 --history-retention-seconds 60 --index $.a,b --index $.c';
  expect(await run(line)).toEqual({ out: SHOWN, err: '', code: 0 });
  const body =
    '{"regions":["eu","us"],"replicas":3,"read_replicas":{"eu":1},"max_qps":5,"history_retention_seconds":60,"indexes":["$.a,b","$.c"]}';
  expect(received()).toEqual([`PUT ${PATH} ${body}`]);
});

test('set warns if it removes a pin, unless that is confirmed', async () => {
  const unpinned = { status: 200, text: JSON.stringify({ ...PINNED, regions: null }) };
  node.reply = { ...node.reply, next: unpinned };
  expect((await run('set agent://demo --max-qps 5')).err).toContain('no longer pinned to eu, us');
  expect((await run('set agent://demo --max-qps 5')).err).toBe('');
  expect((await run('set agent://demo --unpin')).err).toBe('');
  expect(received().at(-1)).toBe(`PUT ${PATH} {"regions":null}`);
});

test('list shows the pin that a namespace inherits from its longest pattern', async () => {
  const patterns = [
    { ...PINNED, ns: 't/*' },
    { ...PINNED, ns: 't/eu/*', regions: ['eu'] },
  ];
  const next = { status: 200, text: '[{"ns":"t/eu/1"},{"ns":"t/2"}]' };
  node.reply = { status: 200, text: JSON.stringify(patterns), next };
  expect((await run('list')).out.match(/^t\S+\d +\S+ +as \S+/gm)).toEqual([
    't/eu/1     eu       as t/eu/*',
    't/2        eu,us    as t/*',
  ]);
});

test('usage prints the reachable namespaces, names the others, and fails if some are absent', async () => {
  node.reply = { status: 200, text: '[{"ns":"pinned","unreachable":true}]' };
  expect(await run('usage')).toMatchObject({
    code: 0,
    err: expect.stringContaining('outdated: pinned') as string,
  });
  const problem = { code: 'timeout', detail: 'The list lacks group 2.', namespaces: [{ ns: 'plain' }] };
  node.reply = { status: 504, text: JSON.stringify(problem) };
  expect(await run('usage')).toEqual({
    code: 1,
    out: '{"ns":"plain"}\n',
    err: expect.stringContaining(problem.detail) as string,
  });
});

test('list, get and delete', async () => {
  expect((await run('get agent://demo')).out).toBe(SHOWN);
  expect(JSON.parse((await run('get agent://demo --output json')).out)).toEqual(PINNED);
  node.reply = { status: 200, text: JSON.stringify([PINNED]) };
  expect((await run('list')).out).toBe(SHOWN);
  const withObjects = { status: 200, text: '[{"ns":"agent://demo"},{"ns":"plain"}]' };
  node.reply = { status: 200, text: JSON.stringify([PINNED]), next: withObjects };
  expect((await run('list')).out.match(/^\S+ +\S+/gm)).toEqual([
    'NAMESPACE     REGIONS',
    'agent://demo  eu,us',
    'plain         any',
  ]);
  node.reply = { status: 200, text: '[]' };
  expect((await run('list')).out).toContain('No namespace has settings');
  node.reply = { status: 204, text: '' };
  expect(await run('delete agent://demo')).toMatchObject({
    code: 0,
    out: expect.stringContaining('agent://demo') as string,
  });
  expect(received().slice(-1)).toEqual([`DELETE ${PATH}`]);
});

test.each([
  [null, 'will move from eu, us to all regions'],
  [['ap', 'eu', 'us'], 'will move from eu, us to ap, eu, us'],
  [['eu', 'us'], 'stay in eu, us'],
])('delete names the regions %j of the data and the history', async (after, effect) => {
  node.reply = { status: 200, text: JSON.stringify({ ...PINNED, regions_after_delete: after }) };
  expect((await run('delete a')).out).toContain(
    `only the settings of a. The data and the history ${effect}.`,
  );
});

test('lifts the pin of a pattern only after a confirmation', async () => {
  expect((await run('delete t/*')).code).toBe(2);
  expect((await run('delete t/* --yes')).code).toBe(0);
  expect(received().filter((line) => line.startsWith('DELETE'))).toEqual([
    'DELETE /admin/namespaces/t%2F*?confirm=true',
  ]);
});

test('remove waits for the receipt', async () => {
  const removal = { id: '7', ns: 'agent://demo', state: 'queued', objects: 1, versions: 2, waiting_for: [] };
  const receipt = { nodes: [], not_covered: ['backups'], forks: [] };
  const next = { status: 200, text: JSON.stringify({ ...removal, state: 'done', receipt }) };
  node.reply = { status: 202, text: JSON.stringify(removal), next };
  expect((await run('remove agent://demo --yes --wait')).out).toMatch(
    /^removal 7: done.*not covered: backups/s,
  );
  expect(received()).toEqual([`POST ${PATH}/removal`, `GET ${PATH}/removal`]);
});

test('reopen needs a confirmation, and repeats its request while that makes progress', async () => {
  const pending = [{ ns: 't/b', reason: 'It is not reopened yet.' }];
  const next = { status: 200, text: JSON.stringify({ reopened: ['t/b'], pending: [] }) };
  node.reply = { status: 200, text: JSON.stringify({ reopened: ['t/*'], pending }), next };
  expect((await run('reopen t/*')).code).toBe(2);
  expect(await run('reopen t/* --yes')).toEqual({ out: 'reopened t/*\nreopened t/b\n', err: '', code: 0 });
  expect(received()).toEqual(Array(2).fill('POST /admin/namespaces/t%2F*/reopen'));
});

test('reopen fails while a name may refuse writes', async () => {
  const pending = [{ ns: 't/*', reason: 'Group 4 has no leader.' }];
  node.reply = { status: 200, text: JSON.stringify({ reopened: [], pending }) };
  const { out, err, code } = await run('reopen t/* --yes');
  expect([code, out, err]).toEqual([1, '', expect.stringContaining('t/*: Group 4 has no leader.')]);
});

test('remove warns of a name without data and settings', async () => {
  const removal = { id: '7', ns: 'typo', state: 'queued', objects: 0, versions: 0, waiting_for: [] };
  node.reply = { status: 202, text: JSON.stringify({ ...removal, found_nothing: true }) };
  const { err, out, code } = await run('remove typo --yes');
  expect([code, err]).toEqual([0, expect.stringContaining('typo has no data and no settings')]);
  expect(out).toContain('found no data and no settings');
});

test('shows the target group of a moving namespace', async () => {
  node.reply = { status: 200, text: JSON.stringify({ ...PINNED, state: 'moving', moving_to_group_id: 3 }) };
  expect((await run('get agent://demo')).out).toContain('  moving to 3  ');
});

test('names the disk that a move waits for', async () => {
  const shortage = { work: 'move', node_id: 'node-2', missing_bytes: 2_048 };
  node.reply = { status: 200, text: JSON.stringify({ ...PINNED, waiting_for_disk: [shortage] }) };
  expect((await run('get agent://demo')).out).toContain(
    '\nwaiting for disk space: the move needs 2 KiB more on node-2\n',
  );
});

test('prints the reason if the server rejects the settings', async () => {
  const detail = 'regions: no node of the cluster is in the region mars';
  node.reply = { status: 400, text: JSON.stringify({ status: 400, code: 'invalid_request', detail }) };
  const { err, code } = await run('set agent://demo --regions mars');
  expect([code, err]).toEqual([1, expect.stringContaining(detail)]);
});

test.each([
  'set',
  'set x --replicas many',
  'set x --read-replicas eu',
  'get',
  'delete',
  'remove x',
  'remove t/* --yes',
  '',
])('"namespaces %s" is a usage error', async (line) => {
  const { out, code } = await run(line);
  expect([out, code, received()]).toEqual(['', 2, []]);
});

test.each(['--help', 'list --help', 'get --help', 'set --help', 'delete --help'])(
  '%s prints help',
  async (line) => {
    expect(await run(line)).toMatchObject({
      code: 0,
      out: expect.stringContaining('Usage: agentstate namespaces') as string,
    });
  },
);
