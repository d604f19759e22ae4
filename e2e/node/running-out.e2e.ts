/** Goal: a node that runs out of disk space or open files loses nothing, and resumes automatically. Method: real limits. */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { request } from 'node:http';
import { connect } from 'node:net';
import { Scratch } from '../../tools/launcher/scratch';
import { AGENTSTATE } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { SmallDisk, testWithMount } from '../launcher/disk-faults';

const NS = 'files';
const scratch = new Scratch();
let disk: SmallDisk | undefined;
afterEach(async () => {
  await disk?.unmount();
  disk = undefined;
  await scratch.clear();
});

const random = (bytes: number): object => ({ body: randomBytes(bytes * 0.75).toString('base64') });
const writable = (client: Client): Promise<unknown> =>
  until('a write', async () => (await client.put('last', {})).status === 200);

testWithMount('deletions free a disk that was full to its last byte at the start', async () => {
  const dataDir = await scratch.folder();
  disk = await SmallDisk.mount(dataDir, 128);
  const options = { dataDir, environment: { WAL_SEGMENT_BYTES: '8MiB', HISTORY_RETENTION_SECONDS: '1' } };
  let node = await scratch.start(options);
  await until('the ballast', () => existsSync(`${dataDir}/ballast`));
  await fetch(`${node.url}/admin/snapshot`, { method: 'POST' });
  await new Client(node.url, 'other').put('kept', {});
  for (let at = 0; at < 30; at++) await new Client(node.url, NS).put(`o${at}`, random(800_000));
  await node.stop();
  await disk.fill(0);

  node = await scratch.start(options);
  const client = new Client(node.url, NS);
  expect((await client.put('refused', {})).status).toBe(507);
  expect((await fetch(`${node.url}/v1/${NS}`, { method: 'DELETE' })).status).toBe(200);
  await writable(client);
  expect((await new Client(node.url, 'other').get('kept')).status).toBe(200);
});

testWithMount(
  'a move and a fork without room leave other writes alone, and the move continues once there is room',
  async () => {
    const dataDir = await scratch.folder();
    disk = await SmallDisk.mount(dataDir, 160);
    const environment = { WAL_SEGMENT_BYTES: '1MiB', WAL_RETENTION_BYTES: '1GiB' };
    const node = await scratch.start({ dataDir, environment });
    const send = async (method: string, path: string, body?: object): Promise<Record<string, unknown>> => {
      const request = {
        method,
        headers: body && { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      };
      return (await fetch(`${node.url}${path}`, request)).json() as Promise<Record<string, unknown>>;
    };
    for (let at = 0; at < 20; at++) await new Client(node.url, NS).put(`o${at}`, random(800_000));
    // A copy needs 16 MB in the state and in the log, beyond the margin.
    await disk.fill(34);

    const shortage = { node_id: expect.any(String) as string, missing_bytes: expect.any(Number) as number };
    expect(await send('POST', `/v1/${NS}/fork`, { to: 'copy' })).toMatchObject({ status: 507, ...shortage });
    const changed = send('PUT', `/admin/namespaces/${NS}`, { replicas: 2 });
    const status = (): Promise<Record<string, unknown>> => send('GET', `/admin/namespaces/${NS}`);
    await until('a wait', async () => (await status()).waiting_for_disk !== undefined);
    expect(await status()).toMatchObject({
      state: 'moving',
      waiting_for_disk: [{ work: 'move', ...shortage }],
    });
    expect((await new Client(node.url, 'other').put('kept', {})).status).toBe(200);
    const erasure = await send('POST', `/v1/${NS}/erase`, { tags: { user: 'absent' } });
    expect(await send('GET', `/v1/${NS}/erasures/${erasure.id as string}`)).toMatchObject({
      waiting_for_disk: [{ work: 'move', ...shortage }],
    });

    await disk.free();
    await changed;
    await until('the move', async () => (await status()).state === 'active');
    expect((await new Client(node.url, NS).get('o19')).status).toBe(200);
  },
);

testWithMount('every shard serves a group whose change of SHARDS waits for room', async () => {
  const dataDir = await scratch.folder();
  disk = await SmallDisk.mount(dataDir, 160);
  const environment = { WAL_SEGMENT_BYTES: '1MiB', RAFT_GROUPS: '2' };
  const namespaces = ['n0', 'n1', 'n2', 'n3'];
  let node = await scratch.start({ dataDir, environment });
  for (const ns of namespaces)
    for (let at = 0; at < 10; at++) await new Client(node.url, ns).put(`o${at}`, random(800_000));
  await node.stop();
  await disk.fill(30);

  node = await scratch.start({ dataDir, environment: { ...environment, SHARDS: '2' } });
  await until('the wait', async () =>
    (await (await fetch(`${node.url}/ready`)).text()).includes('SHARDS needs'),
  );
  // The shards take new connections in turn.
  const statusOf = (method: string, ns: string): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const options = { method, agent: false, headers: { 'content-type': 'application/json' } };
      request(`${node.url}/v1/${ns}/objects/o0`, options, (response) => resolve(response.resume().statusCode))
        .on('error', reject)
        .end(method === 'PUT' ? '{}' : undefined);
    });
  for (const method of ['GET', 'PUT'])
    for (const ns of namespaces)
      expect([await statusOf(method, ns), await statusOf(method, ns)]).toEqual([200, 200]);
});

testWithMount('a state resumes with all writes after a compaction has found the disk full', async () => {
  const dataDir = await scratch.folder();
  disk = await SmallDisk.mount(dataDir, 128);
  const node = await scratch.start({ dataDir, environment: { WAL_SEGMENT_BYTES: '1MiB' } });
  const client = new Client(node.url, NS);
  // Each trim flushes the state, and RocksDB compacts four table files.
  const snapshot = await fetch(`${node.url}/admin/snapshot`, { method: 'POST' });
  const { snapshot_id: id } = (await snapshot.json()) as { snapshot_id: string };
  const flush = (): Promise<Response> =>
    fetch(`${node.url}/admin/trim-wal?snapshot_id=${id}`, { method: 'POST' });
  const ids: string[] = [];
  const put = async (bytes: number): Promise<void> => {
    ids.push(`o${ids.length}`);
    expect((await client.put(ids.at(-1)!, random(bytes))).status).toBe(200);
  };
  const tables = (): number =>
    readdirSync(`${dataDir}/groups/1/1`).filter((name) => name.endsWith('.sst')).length;
  // Smaller values stay in the table files, which the compaction then writes again.
  while (ids.length < 2_000) await Promise.all(Array.from({ length: 50 }, () => put(1_600)));
  while (tables() < 3) {
    expect((await flush()).status).toBe(200);
    await put(4);
  }
  await disk.fill(0.25);
  await flush();
  // The state accepts the first deletion in memory, so only the log has it afterwards.
  const deleted: string[] = [];
  await until('a stopped state', async () => {
    const one = ids.pop()!;
    void client.remove(one).then(
      ({ status }) => status === 204 && deleted.push(one),
      () => undefined,
    );
    return (await fetch(`${node.url}/ready`)).status === 503;
  });

  await disk.free();
  await writable(client);
  expect(node.output).toContain('opening it again');
  for (const one of [ids[0]!, ids.at(-1)!]) expect((await client.get(one)).status).toBe(200);
  expect(deleted).not.toEqual([]);
  for (const one of deleted) expect((await client.get(one)).status).toBe(404);
  expect((await node.stop()).code).toBe(0);
});

test('more watches than the limit of open files leave room for requests and for the storage', async () => {
  const node = await scratch.start({
    dataDir: await scratch.folder(),
    command: ['sh', '-c', 'ulimit -n 256 && exec "$0" "$@"', AGENTSTATE],
    environment: { WAL_SEGMENT_BYTES: '1MiB' },
  });
  for (let count = 0; count < 300; count++) {
    const socket = connect(node.port, '127.0.0.1').on('error', () => undefined);
    socket.write(`GET /v1/idle/watch HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n`);
    await new Promise((resolve) => socket.once('data', resolve).once('close', resolve));
  }
  const client = new Client(node.url, NS);
  for (let at = 0; at < 5; at++) expect((await client.put(`o${at}`, random(800_000))).status).toBe(200);
  expect(node.output).toContain('The limit of 256 open files');
});
