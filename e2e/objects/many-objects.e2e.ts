import { cp } from 'node:fs/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { membersOf, place } from '../launcher/namespace-admin';
import { takeSnapshot } from '../launcher/restores/snapshots';
import { Watcher } from '../launcher/watcher';

const NS = 'agent://many';
const OBJECTS = 10_100;
const AT_ONCE = 10_000;

interface Deletion {
  readonly deleted: number;
  readonly commit_seq: number;
  readonly more: boolean;
}

type Node = Pick<ClusterNode, 'url'> & { readonly name?: string };

async function send<Result>(
  node: Node,
  method: string,
  path: string,
  json?: unknown,
  headers: Record<string, string> = {},
): Promise<{ readonly result: Result; readonly headers: Headers }> {
  const url = `${node.url}/v1/${path}`;
  // An election, a move or a restart is not a failure: clients repeat such requests.
  return until(`${method} ${path} on ${node.name ?? node.url}`, async () => {
    const response = await fetch(url, {
      method,
      headers: { 'content-type': 'application/json', ...headers },
      ...(json !== undefined && { body: JSON.stringify(json) }),
    }).catch(() => undefined);
    if (response === undefined || response.status >= 503) return undefined;
    const text = await response.text();
    if (response.status !== 200) throw new Error(`${node.url} returned ${response.status}: ${text}`);
    return { result: JSON.parse(text) as Result, headers: response.headers };
  });
}

const inNamespace = (rest: string): string => `${encodeURIComponent(NS)}${rest}`;

/** Stores objects with the ids `a/0`, `b/1`, `a/2` and so on. */
async function fill(node: Node): Promise<void> {
  const ids = Array.from({ length: OBJECTS }, (_, at) => `${at % 2 === 0 ? 'a' : 'b'}/${at}`);
  for (let at = 0; at < ids.length; at += 128) {
    const ops = ids.slice(at, at + 128).map((id) => ({ op: 'put', id, tags: { k: 'v' } }));
    await send(node, 'POST', inNamespace('/batch'), { ops });
  }
}

/** Checks the reads of many objects on a node. */
async function check(node: Node, expected: number): Promise<void> {
  const query = { tags: { k: 'v' }, order: '-id', limit: 1, count: true };
  const { headers } = await send(node, 'POST', inNamespace('/query'), query);
  expect([node.name, headers.get('x-total-count')]).toEqual([node.name, `${expected}`]);
  const listed = await send<readonly { ns: string; objects: number }[]>(node, 'GET', 'namespaces');
  expect(listed.result.map(({ ns, objects }) => [ns, objects])).toEqual(
    expected === 0 ? [] : [[NS, expected]],
  );
  const prefixes = await send(node, 'GET', inNamespace('/prefixes'));
  expect(prefixes.result).toEqual(expected === 0 ? [] : expected === OBJECTS ? ['a', 'b'] : ['b']);
}

/**
 * Goal: reads and deletions of many objects work on every node, also on those without the data, during a move to other
 * nodes, and when the leader is killed during a deletion. Method: three real nodes; first only one of them has the data.
 */
test('many objects are counted, listed and deleted on every node', async () => {
  await Cluster.with({ nodes: 3 }, async (cluster) => {
    await cluster.ready();
    const [first] = cluster.nodes as [ClusterNode];
    const { group_id: group } = await place(first, NS, { replicas: 1 });
    const [holder] = await membersOf(first, group);
    const away = cluster.nodes.filter(({ name }) => name !== holder) as [ClusterNode, ClusterNode];
    await fill(away[0]);
    for (const node of cluster.nodes) await check(node, OBJECTS);
    const before = await send<readonly ({ created_at: string } | null)[]>(
      away[1],
      'POST',
      inNamespace('/get'),
      { ids: ['b/1', 'none'] },
    );
    expect(before.result).toEqual([expect.objectContaining({ id: 'b/1' }), null]);

    const moved = place(first, NS, { replicas: 3 }, ['active', 'erasing']);
    await Promise.all(cluster.nodes.map((node) => check(node, OBJECTS)));
    await moved;
    const after = await send(away[0], 'POST', inNamespace('/get'), { ids: ['b/1', 'none'] });
    expect(after.result).toEqual(before.result);

    // The leader dies while it deletes. A repeated request with the same key has the result of the only deletion.
    const leader = await cluster.leader(
      (await place(first, NS, { replicas: 3 }, ['active', 'erasing'])).group_id,
    );
    const [other, third] = cluster.others(leader) as [ClusterNode, ClusterNode];
    const key = { 'idempotency-key': 'all' };
    const remove = (node: ClusterNode, headers = {}) =>
      send<Deletion>(node, 'POST', inNamespace('/delete'), { tags: { k: 'v' } }, headers);
    const deletion = remove(other, key);
    await leader.kill();
    const { result } = await deletion;
    expect(result).toEqual({ deleted: AT_ONCE, commit_seq: result.commit_seq, more: true });
    expect((await remove(third, key)).result).toEqual(result);
    for (const id of ['a/0', 'b/1']) {
      const path = inNamespace(`/objects/${encodeURIComponent(id)}/history?limit=1`);
      const versions = await send<readonly object[]>(third, 'GET', path);
      expect(versions.result).toMatchObject([{ deleted: true, commit_seq: result.commit_seq }]);
    }
    await leader.start();
    for (const node of cluster.nodes) await check(node, OBJECTS - AT_ONCE);
    const rest = await send<Deletion>(leader, 'DELETE', inNamespace(''));
    expect(rest.result).toMatchObject({ deleted: OBJECTS - AT_ONCE, more: false });
    for (const node of cluster.nodes) await check(node, 0);
  });
}, 240_000);

/**
 * Goal: a deletion of many objects is one change for watchers and for a restore, which repeats it or ends right before
 * it. Method: one real node that is killed after the deletion, and two copies of its data folder.
 */
test('many objects are deleted at one position, and restored from before it', async () => {
  const scratch = new Scratch();
  try {
    const dataDir = await scratch.folder();
    const server = await scratch.start({ dataDir });
    const { snapshot_id: snapshotId } = await takeSnapshot(server.url);
    await fill(server);
    const client = new Client(server.url, NS);
    const { created_at: createdAt, created_seq: createdSeq } = (await client.get('b/1')).body;
    // This was one of the first writes of the node.
    expect(createdAt).toEqual(expect.any(String));
    const watcher = scratch.keep(new Watcher(client));
    await watcher.until('its first bookmark', () => watcher.bookmarks.length > 0);
    const { result } = await send<Deletion>(server, 'POST', inNamespace('/delete'), { tags: { k: 'v' } });
    expect(result).toMatchObject({ deleted: AT_ONCE, more: true });
    await watcher.until('the deletions', () => watcher.changes.length >= AT_ONCE);
    expect(new Set(watcher.changes.map((change) => change.commit_seq))).toEqual(new Set([result.commit_seq]));
    await watcher.stop();
    await server.kill();

    const restored = async (position: number): Promise<Node> => {
      const copy = await scratch.folder();
      await cp(dataDir, copy, { recursive: true });
      const args = ['restore', '--data-dir', copy, '--snapshot-id', snapshotId, '--to-seq', `${position}`];
      expect(await agentstate(args)).toMatchObject({ code: 0 });
      return scratch.start({ dataDir: copy });
    };
    await check(await restored(result.commit_seq), OBJECTS - AT_ONCE);
    const before = await restored(result.commit_seq - 1);
    await check(before, OBJECTS);
    const object = (await new Client(before.url, NS).get('b/1')).body;
    expect(object).toMatchObject({ created_at: createdAt, created_seq: createdSeq });

    // The deletion of a namespace takes several commits. A retry returns their sum, and deletes nothing newer.
    const removeAll = () =>
      send<Deletion>(before, 'DELETE', inNamespace(''), undefined, { 'idempotency-key': 'all' });
    const removed = await removeAll();
    expect(removed.result).toMatchObject({ deleted: OBJECTS, more: false });
    await new Client(before.url, NS).put('new', { body: 1 });
    expect((await removeAll()).result).toEqual(removed.result);
    expect((await new Client(before.url, NS).get('new')).status).toBe(200);
  } finally {
    await scratch.clear();
  }
}, 240_000);
