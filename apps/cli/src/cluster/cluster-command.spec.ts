import { ScriptedNode } from '../../test/scripted-node';

/**
 * Goal: cluster commands show the state of the cluster or the next step. Method: run the program against a small HTTP
 * server.
 */
const STATUS = {
  cluster_id: 'c0ffee',
  node_id: 'node-1',
  region: 'us',
  nodes: [
    { node_id: 'node-1', region: 'us', http_url: 'http://127.0.0.1:8081', alive: true, version: '0.2.0' },
    { node_id: 'node-3', region: 'eu', http_url: '', alive: false },
    { node_id: 'node-2', region: 'us', http_url: 'http://127.0.0.1:8082', alive: true, version: null },
  ],
  groups: [
    {
      group_id: 0,
      regions: null,
      leader: 'node-1',
      term: 2,
      commit_index: 40,
      applied_index: 40,
      replicas: null,
      under_replicated: false,
      repair: [],
      namespaces: 0,
      members: [
        { node_id: 'node-1', role: 'leader', match_index: 41 },
        { node_id: 'node-3', role: 'follower', match_index: 30 },
      ],
    },
    {
      group_id: 2,
      regions: ['us', 'eu'],
      leader: null,
      term: 3,
      commit_index: 9,
      applied_index: 9,
      replicas: 2,
      under_replicated: true,
      repair: ['adding node-1', 'removing node-3'],
      namespaces: 4,
      members: [],
    },
  ],
};

const node = new ScriptedNode(STATUS);
const run = (line: string, environment?: NodeJS.ProcessEnv) =>
  node.run(`cluster ${line}`.split(' '), { environment });

const problem = (status: number, code: string, detail: string): typeof node.reply => ({
  status,
  text: JSON.stringify({ status, code, detail }),
});

test('status shows unknown versions if the responding node is too old to report any', async () => {
  const nodes = STATUS.nodes.map((one) => ({ ...one, version: undefined }));
  node.reply = { status: 200, text: JSON.stringify({ ...STATUS, nodes }) };
  expect((await run('status')).out).toContain('http://127.0.0.1:8082  unknown');
});

test('status names the cause of an unhealthy replica', async () => {
  const members = [{ node_id: 'node-2', role: 'follower', match_index: 40, health: 'cut_off' }];
  const groups = [{ ...STATUS.groups[0], members, unhealthy: ['node-2: cut off from the leader'] }];
  node.reply = { status: 200, text: JSON.stringify({ ...STATUS, groups }) };
  const { out } = await run('status');
  expect(out).toContain('follower (cut_off)');
  expect(out).toContain('Group 0 on node-2: cut off from the leader.');
});

test('status shows the disks, and names the work that lacks room', async () => {
  const detail = 'Group 2: the erasure needs 1.5 GiB more free disk space on node-1.';
  const disk = { free_bytes: 3 * 2 ** 30, reserved_bytes: 2 ** 29, waits: [{ detail }] };
  const nodes = STATUS.nodes.map((one) => ({ ...one, disk: one.node_id === 'node-1' ? disk : null }));
  node.reply = { status: 200, text: JSON.stringify({ ...STATUS, nodes }) };
  const { out } = await run('status');
  expect(out).toContain('http://127.0.0.1:8081  0.2.0    3 GiB  512 MiB');
  expect(out).toContain('http://127.0.0.1:8082  <0.2.0   -      -');
  expect(out).toContain(`${detail} Enlarge that disk, or delete data.`);
});

test('status prints tables by region, with roles, lag and problems', async () => {
  const { out, err, code } = await run('status');
  expect({ err, code }).toEqual({ err: '', code: 0 });
  expect(out).toBe(`cluster c0ffee, as seen by node-1

REGION  NODE    ALIVE  URL                    VERSION  FREE  RESERVED
eu      node-3  NO     -                      -        -     -
us      node-1  yes    http://127.0.0.1:8081  0.2.0    -     -
        node-2  yes    http://127.0.0.1:8082  <0.2.0   -     -

GROUP     REGIONS  NAMESPACES  LEADER  TERM  COMMIT  MEMBER  REGION  ROLE             LAG
0 (meta)  any      -           node-1  2     40      node-1  us      leader           0
                                                     node-3  eu      follower (down)  10
2         us,eu    4           NONE    3     9       -

Down: node-3. Restart each node, or remove it with: agentstate cluster remove-node <node>
Group 2 has no leader. Writes wait until a majority of its members is running.
Group 2 has fewer than 2 live replicas in us, eu. It tolerates fewer node failures than configured.
Group 2 is being repaired: adding node-1, removing node-3.
`);
});

test('status --output json prints the response of the node', async () => {
  expect(JSON.parse((await run('status --output json')).out)).toEqual(STATUS);
});

test('options take precedence over environment variables', async () => {
  const environment = { AGENTSTATE_ENDPOINT: 'http://127.0.0.1:1', AGENTSTATE_TOKEN: 'from-environment' };
  await run(`status --endpoint ${node.endpoint}/`, environment);
  await run(`status --endpoint ${node.endpoint} --token given`, environment);
  expect(node.received.map(({ url, headers }) => [url, headers.authorization])).toEqual([
    ['/admin/cluster', 'Bearer from-environment'],
    ['/admin/cluster', 'Bearer given'],
  ]);
});

test('skips an unavailable node, but sends a POST only once', async () => {
  const environment = { AGENTSTATE_ENDPOINT: `http://127.0.0.1:1,${node.endpoint}` };
  expect((await run('status --output json', environment)).code).toBe(0);
  node.received.length = 0;
  const { code, err } = await run('transfer-leader 1 node-2', environment);
  expect({ code, received: node.received }).toEqual({ code: 1, received: [] });
  expect(err).toContain('http://127.0.0.1:1');
});

test('jobs shows the state of each job, and its cause in full', async () => {
  const idle = { key: null, reason: null, progress: null, last_error: null };
  const jobs = [
    { ...idle, name: 'value_collection', key: 'group 1', state: 'failing', last_error: 'EACCES: denied' },
    { ...idle, name: 'scrubbing', state: 'running', progress: 'the log' },
  ];
  node.reply = { status: 200, text: JSON.stringify(jobs) };
  expect((await run('jobs')).out).toBe(
    [
      'JOB               KEY      STATE    PROGRESS',
      'value_collection  group 1  failing  -',
      'scrubbing         -        running  the log',
      '',
      'value_collection (group 1): EACCES: denied\n',
    ].join('\n'),
  );
  node.reply = { status: 200, text: '[]' };
  expect((await run('jobs')).out).toContain('no background work');
});

test('the commands that change a cluster send the right requests', async () => {
  node.reply = { status: 200, text: '{"state":"leaving"}' };
  expect((await run('remove-node a/b')).out).toContain('removing a/b');
  expect((await run('transfer-leader 1 node-2')).out).toContain('transferring group 1 to node-2');
  expect((await run('start-erasure-round demo')).out).toContain('requested a round');
  expect(node.received.map(({ method, url, body }) => [method, url, body])).toEqual([
    ['DELETE', '/admin/cluster/nodes/a%2Fb', ''],
    ['POST', '/admin/cluster/transfer-leader', '{"group_id":1,"node_id":"node-2"}'],
    ['POST', '/admin/cluster/start-erasure-round', '{"ns":"demo"}'],
  ]);
});

test.each([
  [
    problem(401, 'token_missing', 'Send a capability.'),
    ['Send a capability.', 'token mint --ns admin://global'],
  ],
  [problem(503, 'no_leader', 'No leader is known.'), ['No leader is known.', 'Retry']],
  [problem(404, 'not_found', 'There is no node named x.'), ['There is no node named x. (not_found)']],
  [{ status: 502, text: '<html>' }, ['responded with 502', 'Check the endpoint']],
])('the error for %j names the next step', async (given, texts) => {
  node.reply = given;
  const { out, err, code } = await run('remove-node x');
  expect({ out, code }).toEqual({ out: '', code: 1 });
  for (const text of texts) expect(err).toContain(text);
});

test('the error for an unavailable node mentions --endpoint', async () => {
  const { err, code } = await run('status --endpoint http://127.0.0.1:1');
  expect(code).toBe(1);
  expect(err).toContain('--endpoint');
});

test.each([
  'status --endpoint nowhere',
  'status --endpoint ftp://x',
  'transfer-leader one node-2',
  'remove-node',
  '',
])('"cluster %s" is a usage error', async (line) => {
  const { out, code } = await run(line);
  expect({ out, code }).toEqual({ out: '', code: 2 });
});

test.each(['--help', 'status --help', 'remove-node --help', 'transfer-leader --help'])(
  '%s prints help',
  async (line) => {
    expect(await run(line)).toMatchObject({
      code: 0,
      out: expect.stringContaining('Usage: agentstate cluster') as string,
    });
  },
);
