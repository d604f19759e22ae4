import { cp } from 'node:fs/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { restored, type DumpedObject } from '../launcher/restores/backups';
import { request } from '../launcher/repeated-request';
import { Client } from '../launcher/client';
import { place, type NamespaceResponse } from '../launcher/namespace-admin';
import { takeSnapshot } from '../launcher/restores/snapshots';

const scratch = new Scratch();
afterEach(() => scratch.clear());

/** Goal: `--to-seq` accepts every position that a namespace has returned, although forks and moves skip positions. */
test('a namespace is restored to its positions in a fork, across moves, and in a new group', async () => {
  const dataDir = await scratch.folder();
  const server = await scratch.start({ dataDir, environment: { RAFT_GROUPS: '2', BALANCER: 'off' } });
  const { url } = server;
  const node = { name: 'node', url };
  const put = async (ns: string, body: unknown) => (await new Client(url, ns).put('a', { body })).body;
  const moveTo = async (ns: string, group_id: number): Promise<void> => {
    if ((await place(node, ns, {})).group_id === group_id) return;
    await request(url, 'POST', 'admin/cluster/move-namespace', { ns, group_id });
    await until('the move', async () => {
      const view = await request<NamespaceResponse>(url, 'GET', `admin/namespaces/${ns}`);
      return view.state === 'active' && view.group_id === group_id;
    });
  };
  await moveTo('main', 1);
  await moveTo('fork', 2);
  for (let body = 0; body < 100; body++) await put('main', body);
  const { snapshot_id: snapshot } = await takeSnapshot(url);

  const points: DumpedObject[] = [];
  const writeTwice = async (ns: string): Promise<void> => {
    points.push(await put(ns, `good ${points.length}`));
    await put(ns, 'bad');
  };
  await request(url, 'POST', 'v1/main/fork', { to: 'fork' });
  await writeTwice('fork');
  await writeTwice('main');
  await moveTo('main', 2);
  await writeTwice('main');
  await place(node, 'pinned', { regions: ['local'] });
  await writeTwice('pinned');
  await server.stop();

  for (const point of points) {
    const copy = await scratch.folder();
    await cp(dataDir, copy, { recursive: true });
    const options = ['--snapshot-id', snapshot, '--to-seq', `${point.commit_seq}`, '--ns', point.ns];
    expect((await restored(copy, ...options)).filter(({ ns }) => ns === point.ns)).toEqual([point]);
  }
});
