import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import http from 'node:http';
import https from 'node:https';
import path from 'node:path';
import { Client } from '#client';
import { homeOf } from '#replication';
import { TestAuthority } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import { membership } from '../launcher/membership';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';
import { readResponse } from '../launcher/response';
import { admin, listSnapshots, takeSnapshot } from '../launcher/restores/snapshots';

// Goal: a node with several shards behaves as one node, for clients and for operators.

const scratch = new Scratch();
afterEach(() => scratch.clear());

/** Returns a namespace in each of a cluster's home groups. */
function oneInEach(groups: number): string[] {
  const names = Array.from({ length: 100 }, (_, at) => `team-${at}`);
  return Array.from({ length: groups }, (_, at) => names.find((ns) => homeOf(ns, groups) === at + 1)!);
}

/** Uses a new connection each time, so that consecutive requests reach different shards. */
function send(url: string, body?: object, ca?: string | Buffer) {
  const options = {
    method: body ? 'PUT' : 'GET',
    headers: { 'content-type': 'application/json' },
    agent: false,
  };
  const request = ca === undefined ? http.request(url, options) : https.request(url, { ...options, ca });
  const response = readResponse(request);
  request.end(body && JSON.stringify(body));
  return response;
}

const NAMESPACES = oneInEach(3);
const everywhere = (body: string): object => Object.fromEntries(NAMESPACES.map((ns) => [ns, body]));

/** Writes one object to each namespace, and returns the last position. */
async function writeAll(url: string, body: string): Promise<string> {
  let position = '';
  for (const ns of NAMESPACES) {
    const { status, headers } = await send(`${url}/v1/${ns}/objects/${ns}`, { body });
    expect(status).toBe(200);
    position = String(headers['x-commit-seq']);
  }
  return position;
}

async function readAll(url: string): Promise<object> {
  const read = async (ns: string): Promise<[string, unknown]> => [
    ns,
    (JSON.parse((await send(`${url}/v1/${ns}/objects/${ns}`)).text) as { body: unknown }).body,
  ];
  return Object.fromEntries(await Promise.all(NAMESPACES.map(read)));
}

interface View {
  readonly nodes: readonly object[];
  readonly groups: readonly { readonly members: readonly { readonly shard: number }[] }[];
}

async function shardsOfGroups(url: string): Promise<string[]> {
  const { groups } = await admin<View>(url, 'GET', 'cluster');
  return groups.slice(1).map(({ members }) => members.map(({ shard }) => shard).join());
}

const startWith = (dataDir: string, shards: string) =>
  scratch.start({ dataDir, environment: { SHARDS: shards, RAFT_GROUPS: '3' } });

test('every shard serves all namespaces, and reports for the whole node', async () => {
  const dataDir = await scratch.folder();
  const server = await startWith(dataDir, '2');
  const { url } = server;
  await writeAll(url, 'first');
  const { snapshot_id: snapshotId } = await takeSnapshot(url);
  expect(await shardsOfGroups(url)).toEqual(['0', '1', '0']);
  const fromBoth = (page: string) => Promise.all([send(url + page), send(url + page)]);
  const instances = (await fromBoth('/health')).map(({ headers }) => headers['x-agentstate-instance']);
  expect(new Set(instances).size).toBe(2);
  for (const { text } of await fromBoth('/metrics')) {
    expect(text).toMatch(/^agentstate_ops_total\{op="put".*\} 3$/m);
    expect(text.match(/^raft_is_leader\{group="\d"\} 1$/gm)).toHaveLength(4);
  }
  for (const { text } of await fromBoth('/admin/dump')) expect(text.trim().split('\n')).toHaveLength(3);
  for (const { text } of await fromBoth('/v1/namespaces')) expect(text.match(/team-/g)).toHaveLength(3);
  for (const { text } of await fromBoth('/admin/cluster'))
    expect((JSON.parse(text) as View).nodes).toMatchObject([{ node_id: 'node-1', shards: 2 }]);
  for (const { text } of await fromBoth('/admin/snapshots')) expect(text.match(/group_id/g)).toHaveLength(4);

  // The shard that forwards a write names the port of the one that doesn't.
  const object = `/v1/${NAMESPACES[0]}/objects/${NAMESPACES[0]}`;
  const leader = await until(
    'a hint',
    async () => (await send(url + object, {})).headers['x-agentstate-leader'],
  );
  for (let connection = 0; connection < 2; connection++)
    expect((await send(String(leader) + object, {})).headers).not.toHaveProperty('x-agentstate-leader');

  await writeAll(url, 'second');
  const [, child] = /"pid":(\d+),"msg":"started a shard"/.exec(server.output)!;
  process.kill(Number(child), 'SIGKILL');
  expect(await server.exit).toMatchObject({ code: 1 });
  expect(await dumped(dataDir)).toEqual(everywhere('second'));

  await rm(path.join(dataDir, 'shards'), { recursive: true });
  const { err } = await agentstate(['restore', '--data-dir', dataDir, '--snapshot-id', snapshotId]);
  expect(err).toMatch(/is incomplete: it lacks group 2.*include its folder shards/);
});

test('/health fails while one shard is frozen', async () => {
  const server = await startWith(await scratch.folder(), '2');
  const child = Number(/"pid":(\d+),"msg":"started a shard"/.exec(server.output)![1]);
  const statusOf = async (url: string): Promise<unknown> => (await send(`${url}/health`)).status;
  // The first shard serves the admin port.
  const { adminUrl } = server;
  await until('both shards', async () => (await send(`${server.url}/ready`)).status === 200);
  process.kill(child, 'SIGSTOP');
  try {
    expect(await statusOf(adminUrl)).toBe(503);
  } finally {
    process.kill(child, 'SIGCONT');
  }
  for (const url of [adminUrl, server.url, server.url]) expect(await statusOf(url)).toBe(200);
});

test('a node keeps its data and its snapshots when its number of shards changes, and can be restored', async () => {
  const dataDir = await scratch.folder();
  let server = await startWith(dataDir, '1');
  await writeAll(server.url, 'first');
  const { snapshot_id: oldest } = await takeSnapshot(server.url);
  await server.kill();

  server = await startWith(dataDir, '3');
  expect(await shardsOfGroups(server.url)).toEqual(['0', '1', '2']);
  expect(await readAll(server.url)).toEqual(everywhere('first'));
  await writeAll(server.url, 'second');
  await server.kill();

  server = await startWith(dataDir, '2');
  expect(await shardsOfGroups(server.url)).toEqual(['0', '1', '0']);
  expect(existsSync(path.join(dataDir, 'shards/2'))).toBe(false);
  expect(await readAll(server.url)).toEqual(everywhere('second'));
  const newest = (await listSnapshots(server.url)).at(-1)!.snapshot_id;
  const position = await writeAll(server.url, 'third');
  await send(`${server.url}/v1/${NAMESPACES[2]}/objects/later`, {});
  expect(await server.stop()).toMatchObject({ code: 0 });

  const restore = (...args: string[]) =>
    agentstate(['restore', '--data-dir', dataDir, '--snapshot-id', ...args]);
  expect((await restore(newest, '--to-seq', position)).err).toContain('--ns');
  expect(await restore(newest, '--to-seq', position, '--ns', NAMESPACES[2]!)).toMatchObject({ err: '' });
  expect(await dumped(dataDir)).toEqual(everywhere('third'));
  expect(await restore(oldest)).toMatchObject({ err: '' });
  expect(await readAll((await startWith(dataDir, '2')).url)).toEqual(everywhere('first'));
}, 240_000);

test('a backup contains the groups of all shards', async () => {
  const [dataDir, backup, restored] = [
    await scratch.folder(),
    await scratch.folder(),
    await scratch.folder(),
  ];
  const environment = {
    SHARDS: '2',
    RAFT_GROUPS: '3',
    BACKUP_TARGETS: `local=${backup}`,
    BACKUP_INTERVAL: '1',
  };
  const server = await scratch.start({ dataDir, environment });
  await writeAll(server.url, 'saved');
  const writtenSeconds = Date.now() / 1_000;
  await until('a backup of all groups', async () => {
    const times = (await send(`${server.url}/metrics`)).text.matchAll(
      /^backup_verified_timestamp_seconds.* (.*)$/gm,
    );
    return [...times].filter(([, seconds]) => Number(seconds) > writtenSeconds).length === 4;
  });
  await server.kill();
  expect(await agentstate(['restore', '--data-dir', restored, '--from', backup])).toMatchObject({ err: '' });
  expect(await dumped(restored)).toEqual(everywhere('saved'));
});

test('shards share ports that use TLS', async () => {
  const authority = new TestAuthority('shards');
  const { cert, key, ca } = authority.issue('IP:127.0.0.1');
  authority.remove();
  const folder = await scratch.folder();
  const environment: Record<string, string> = { SHARDS: '2', RAFT_GROUPS: '2' };
  for (const [name, content] of Object.entries({ CERT: cert, KEY: key, CLIENT_CA: ca })) {
    const file = path.join(folder, name);
    await writeFile(file, content);
    environment[`PEER_TLS_${name}_PATH`] = file;
    if (content !== ca) environment[`TLS_${name}_PATH`] = file;
  }
  await Cluster.with({ nodes: 2, environment, isStartedByTest: true }, async ({ nodes }) => {
    for (const node of nodes) node.spawn();
    const urls = nodes.map(({ url }) => url.replace('http', 'https'));
    for (const url of urls)
      await until('readiness', () =>
        send(`${url}/ready`, undefined, ca).then(
          ({ status }) => status === 200,
          () => false,
        ),
      );
    for (const url of [...urls, ...urls])
      expect((await send(`${url}/v1/${oneInEach(2)[1]}/objects/a`, {}, ca)).status).toBe(200);
  });
});

async function sumOf(series: string, nodes: readonly { readonly url: string }[]): Promise<number> {
  const pages = await Promise.all(nodes.map(({ url }) => send(`${url}/metrics`)));
  return pages.reduce((sum, { text }) => sum + parseFloat(text.split(`\n${series} `)[1] ?? ''), 0);
}

test('histories stay linearizable and watches complete while nodes with shards fail, change and leave', async () => {
  await Cluster.with({ nodes: 3, environment: { SHARDS: '2', RAFT_GROUPS: '4' } }, async (cluster) => {
    const loads = oneInEach(4)
      .slice(0, 2)
      .map((ns) => ({
        ns,
        clients: new RecordedClients(cluster, { ns, clients: 3, agents: 1, keys: 20 }),
        watchers: [1, 2].map(() => watchCluster(cluster, ns)),
      }));
    const progress = (): Promise<unknown> => Promise.all(loads.map(({ clients }) => clients.writes(40)));
    for (const ns of oneInEach(4).slice(2)) {
      const runs = new Client(cluster.nodes[0]!.url, { token: null }).runs(ns);
      await runs.send('t', null);
      await runs.stop((await runs.send('t', null)).id);
    }
    await progress();
    const killed = await cluster.leader(2);
    await killed.kill();
    await progress();
    await killed.start({ SHARDS: '1' });
    cluster.isolate(await cluster.leader(2));
    await progress();
    cluster.heal();
    await cluster.ready();
    for (const { ns, clients, watchers } of loads) {
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, ns, watchers)).toEqual([]);
    }
    await until(
      'each run once',
      async () => (await sumOf('runs_unfinished{status="queued"}', cluster.up)) === 2,
    );
    // The killed node has lost its counter.
    expect(await sumOf('runs_finished_total{status="stopped"}', cluster.up)).toBeLessThanOrEqual(2);

    const [leaving, staying] = cluster.others(killed);
    await admin(killed.url, 'DELETE', `cluster/nodes/${leaving!.name}`);
    expect(await leaving!.ended()).toMatchObject({ code: 0 });
    expect([...(await membership(killed, 2)).voters].sort()).toEqual([killed.name, staying!.name].sort());
  });
}, 300_000);
