import { groupId, memberId, type NodeName, StateError } from '#contracts';
import type { ClusterView, NodeDocument, ReplicaStatus } from '#replication';
import type { DiskView } from '../src/api/cluster/cluster.view';
import { KEY, type TestServer, claims, mint, startTestServer } from './test-server';

/** Goal: /admin/cluster returns the documented responses. Method: a single node that reports a larger cluster. */
const MEMBERS = [1, 2, 3].map(memberId);

function node(member: number, state: NodeDocument['state']): ClusterView['nodes'][number] {
  return {
    member: memberId(member),
    name: (state === 'removed' ? 'node-3' : `node-${member}`) as NodeName,
    region: 'local',
    host: member === 2 ? '::1' : '127.0.0.1',
    port: 7400 + member,
    httpUrl: `http://127.0.0.1:${8080 + member}`,
    incarnation: String(member).repeat(32),
    state,
    alive: member < 3,
    programVersion: member === 1 ? '0.2.0' : undefined,
  };
}

/** Three nodes and two groups. Node-3 is down and still a learner; node-1 leads, or else no node does. */
function threeNodes(hasLeader: boolean): ClusterView {
  const voters = MEMBERS.slice(0, 2);
  const configuration = { voters, votersOutgoing: [], learners: MEMBERS.slice(2), learnersNext: [] };
  const matches = MEMBERS.map((member) => ({ member, match: 50 - 10 * member }));
  const groups = [0, 1].map(groupId).map((group) => {
    const replicas = voters.map((member) => {
      const role = member > 1 ? 'follower' : hasLeader ? 'leader' : 'preCandidate';
      const positions = {
        term: 7,
        commit: 42,
        applied: 42 - member,
        matches: role === 'leader' ? matches : [],
      };
      const health = member > 1 ? 'disk_slow' : hasLeader ? 'ok' : 'no_leader';
      const status = { group, role, health, leader: Number(hasLeader), configuration, ...positions };
      return { ...(status as unknown as ReplicaStatus), member };
    });
    const wanted = group === 0 ? undefined : { replicas: 3, voters: MEMBERS, learners: [], forming: false };
    const leader = replicas.find(({ role }) => role === 'leader');
    return { group, regions: group === 0 ? undefined : ['eu'], leader, replicas, wanted, namespaces: group };
  });
  const nodes = [...MEMBERS.map((member) => node(member, 'active')), node(4, 'removed')];
  return { clusterId: 'c0ffee', member: memberId(1), nodes, groups, heavyCallers: [] };
}

const SLOW = 'node-2: the disk is much slower than those of the other voters';

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer();
});
afterEach(() => jest.restoreAllMocks());

describe('/admin/cluster', () => {
  beforeEach(() => void jest.spyOn(test.engine.cluster, 'view').mockResolvedValue(threeNodes(true)));

  it('returns nodes and groups with node names', async () => {
    const response = await test.send('GET', '/admin/cluster');
    expect(response.status).toBe(200);
    const urlOf = (member: number): string => `http://127.0.0.1:${8080 + member}`;
    const members = [
      { node_id: 'node-1', role: 'leader', shard: 0, match_index: 40, health: 'ok' },
      { node_id: 'node-2', role: 'follower', shard: 0, match_index: 30, health: 'disk_slow' },
      { node_id: 'node-3', role: 'learner', shard: 0, match_index: 20, health: null },
    ];
    const numbers = {
      leader: 'node-1',
      term: 7,
      commit_index: 42,
      applied_index: 41,
      writes_per_second: 0,
      damage: [],
      unhealthy: [SLOW],
      members,
    };
    const common = { region: 'local', shards: 1, disk: null };
    const settled = { replicas: null, under_replicated: false, repair: [], namespaces: 0 };
    const underRepair = { replicas: 3, under_replicated: true, repair: ['adding node-3'], namespaces: 1 };
    expect(response.json()).toEqual({
      cluster_id: 'c0ffee',
      balancer: null,
      heavy_callers: [],
      node_id: 'node-1',
      region: 'local',
      nodes: [
        { node_id: 'node-1', http_url: urlOf(1), version: '0.2.0', alive: true, ...common },
        { node_id: 'node-2', http_url: urlOf(2), version: null, alive: true, ...common },
        { node_id: 'node-3', http_url: urlOf(3), version: null, alive: false, ...common },
      ],
      groups: [
        { group_id: 0, regions: null, ...numbers, ...settled },
        { group_id: 1, regions: ['eu'], ...numbers, ...underRepair },
      ],
    });
  });

  it('joins the disk reports of the shards of a node, and names the work that lacks room', async () => {
    const move = { work: 'move', group: groupId(2), ns: 'agent://a', missingBytes: 3 * 2 ** 29 } as const;
    const snapshot = (missingBytes: number) => ({ work: 'snapshot', missingBytes }) as const;
    const first = { freeBytes: 900, marginBytes: 200, reservedBytes: 30, waits: [snapshot(2_048)] };
    const second = { freeBytes: 800, marginBytes: 100, reservedBytes: 40, waits: [snapshot(1_024), move] };
    const nodes = [
      node(1, 'active'),
      { ...node(2, 'active'), disk: first },
      { ...node(5, 'active'), name: 'node-2/1' as NodeName, disk: second },
    ];
    jest.spyOn(test.engine.cluster, 'view').mockResolvedValue({ ...threeNodes(true), nodes });
    const response = await test.send('GET', '/admin/cluster');
    const waits = [
      {
        work: 'move',
        group_id: 2,
        ns: 'agent://a',
        missing_bytes: 3 * 2 ** 29,
        detail: 'Namespace agent://a: the move needs 1.5 GiB more free disk space on node-2.',
      },
      {
        work: 'snapshot',
        group_id: null,
        ns: null,
        missing_bytes: 2_048,
        detail: 'All groups: the snapshot needs 2 KiB more free disk space on node-2.',
      },
    ];
    expect(response.json<{ nodes: { disk: unknown }[] }>().nodes.map(({ disk }) => disk)).toEqual([
      null,
      { free_bytes: 800, margin_bytes: 200, reserved_bytes: 70, waits },
    ]);
  });

  it('reports the free space of its own disk, also as a metric', async () => {
    jest.restoreAllMocks();
    const { nodes } = (await test.send('GET', '/admin/cluster')).json<{ nodes: { disk: DiskView }[] }>();
    expect(nodes[0]?.disk.free_bytes).toBeGreaterThan(0);
    expect((await test.send('GET', '/metrics')).text).toMatch(/^storage_free_bytes [1-9]/m);
  });

  it('returns the known state of a group without a leader', async () => {
    jest.spyOn(test.engine.cluster, 'view').mockResolvedValue(threeNodes(false));
    const { groups } = (await test.send('GET', '/admin/cluster')).json<{ groups: unknown[] }>();
    expect(groups[1]).toEqual({
      group_id: 1,
      regions: ['eu'],
      leader: null,
      term: 7,
      commit_index: 42,
      applied_index: 41,
      writes_per_second: 0,
      damage: [],
      unhealthy: [SLOW],
      replicas: 3,
      under_replicated: true,
      repair: ['adding node-3'],
      namespaces: 1,
      members: [
        { node_id: 'node-1', role: 'pre_candidate', shard: 0, match_index: null, health: 'no_leader' },
        { node_id: 'node-2', role: 'follower', shard: 0, match_index: null, health: 'disk_slow' },
        { node_id: 'node-3', role: 'learner', shard: 0, match_index: null, health: null },
      ],
    });
  });

  it('returns the environment for a new node without secrets', async () => {
    const response = await test.send('POST', '/admin/cluster/nodes', {
      json: { node_id: 'node-4', region: 'eu' },
    });
    expect(response.status).toBe(200);
    expect(response.json()).toMatchObject({
      node_id: 'node-4',
      environment: {
        NODE_ID: 'node-4',
        REGION: 'eu',
        CLUSTER_JOIN: '127.0.0.1:7401,[::1]:7402,127.0.0.1:7403',
      },
      same_as_here: ['CLUSTER_SECRET'],
    });
    expect((await test.send('POST', '/admin/cluster/nodes')).json()).toMatchObject({ node_id: null });
    expect((await test.send('POST', '/admin/cluster/nodes', { json: { node_id: 'node-1' } })).status).toBe(
      409,
    );
    // A dead node can be replaced by a new one with the same name.
    expect((await test.send('POST', '/admin/cluster/nodes', { json: { node_id: 'node-3' } })).status).toBe(
      200,
    );
  });

  it('starts a removal and a leadership transfer', async () => {
    jest.spyOn(test.engine.cluster, 'removeNode').mockResolvedValue(node(2, 'leaving'));
    const transfer = jest.spyOn(test.engine.cluster, 'transferLeader').mockResolvedValue();
    const removed = await test.send('DELETE', '/admin/cluster/nodes/node-2');
    expect([removed.status, removed.json()]).toEqual([200, { node_id: 'node-2', state: 'leaving' }]);
    const asked = await test.send('POST', '/admin/cluster/transfer-leader', {
      json: { group_id: 1, node_id: 'node-2' },
    });
    expect([asked.status, asked.json()]).toEqual([200, { group_id: 1, node_id: 'node-2' }]);
    expect(transfer.mock.calls).toEqual([[1, 'node-2']]);
  });

  it.each([
    [{}, ['group_id', 'node_id']],
    [{ group_id: 1 }, ['node_id']],
    [{ group_id: '1', node_id: 'node-2' }, ['group_id']],
    [{ group_id: -1, node_id: 'a b' }, ['group_id', 'node_id']],
    [{ group_id: 1, node_id: 'node-2', force: true }, ['force']],
  ])('names the invalid fields of the transfer %j', async (json, fields) => {
    const response = await test.send('POST', '/admin/cluster/transfer-leader', { json });
    expect(response.status).toBe(400);
    const { code, errors } = response.json<{ code: string; errors: { field: string }[] }>();
    expect([code, errors.map(({ field }) => field).sort()]).toEqual(['invalid_request', fields]);
  });

  it('rejects a missing body, unknown nodes, unknown paths and wrong methods', async () => {
    expect((await test.send('POST', '/admin/cluster/transfer-leader')).json()).toMatchObject({
      code: 'invalid_json',
    });
    expect((await test.send('DELETE', '/admin/cluster/nodes/none')).status).toBe(404);
    for (const [method, path, status] of [
      ['GET', '/admin/cluster/nodes', 405],
      ['GET', '/admin/nothing', 404],
      ['POST', '/admin/cluster/nothing', 404],
      ['DELETE', '/admin/cluster', 405],
    ] as const) {
      expect([path, (await test.send(method, path)).status]).toEqual([path, status]);
    }
  });

  it('sends Retry-After on every path without a leader, but not when the outcome is unknown', async () => {
    const requests = [
      ['GET', '/v1/a/objects/x'],
      ['GET', '/v1/a/objects'],
      ['PUT', '/v1/a/objects/x', {}],
      ['POST', '/v1/a/objects', {}],
      ['DELETE', '/v1/a/objects/x'],
      ['POST', '/v1/a/query', {}],
      ['GET', '/v1/a/watch'],
      ['GET', '/admin/cluster'],
      ['POST', '/admin/cluster/nodes', {}],
      ['DELETE', '/admin/cluster/nodes/node-1'],
      ['POST', '/admin/cluster/transfer-leader', { group_id: 1, node_id: 'node-1' }],
    ] as const;
    for (const [code, status, retryAfter] of [
      ['no_leader', 503, '1'],
      ['timeout', 504, undefined],
    ] as const) {
      const failure = new StateError(code, 'why');
      for (const name of ['read', 'write', 'watch'] as const)
        jest.spyOn(test.engine, name).mockRejectedValue(failure);
      for (const name of ['view', 'removeNode', 'transferLeader'] as const)
        jest.spyOn(test.engine.cluster, name).mockRejectedValue(failure);
      for (const [method, path, json] of requests) {
        const response = await test.send(method, path, { json });
        const seen = [method, path, response.status, response.json().code, response.headers['retry-after']];
        expect(seen).toEqual([method, path, status, code, retryAfter]);
      }
    }
  });
});

describe('a single node', () => {
  it('explains how to add nodes', async () => {
    const response = await test.send('POST', '/admin/cluster/nodes');
    expect([response.status, response.json().detail]).toEqual([
      409,
      expect.stringContaining('CLUSTER_NODES'),
    ]);
  });
});

describe('/admin/cluster with tokens', () => {
  it('needs the operation ADMIN', async () => {
    const test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
    const admin = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
    expect((await test.send('GET', '/admin/cluster', { token: admin })).status).toBe(200);
    for (const [method, path] of [
      ['GET', '/admin/cluster'],
      ['POST', '/admin/cluster/nodes'],
      ['DELETE', '/admin/cluster/nodes/node-1'],
      ['POST', '/admin/cluster/transfer-leader'],
    ] as const) {
      expect([path, (await test.send(method, path)).status]).toEqual([path, 401]);
      expect([path, (await test.send(method, path, { token: mint(claims()) })).status]).toEqual([path, 403]);
    }
  });
});
