import { cp } from 'node:fs/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { restored } from '../launcher/restores/backups';
import { request } from '../launcher/repeated-request';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { place } from '../launcher/namespace-admin';
import { takeSnapshot } from '../launcher/restores/snapshots';

/** Goal: quotas, restores and erasures treat each call of a shared request like a request of its own. */
const scratch = new Scratch();
afterEach(() => scratch.clear());

interface Head {
  readonly status?: number;
  readonly commit_seq?: number;
  readonly alone?: true;
}

type Call = readonly [head: object, line?: string];

const put = (id: string, body: unknown = 1, headers?: object): Call => [
  { op: 'put', id, headers },
  JSON.stringify({ body }),
];

async function share(url: string, key: string, calls: readonly Call[]): Promise<readonly Head[]> {
  const response = await fetch(`${url}/v1/demo/calls`, {
    method: 'POST',
    headers: { 'content-type': 'application/vnd.agentstate.calls', 'idempotency-key': key },
    body: [JSON.stringify(calls.map(([head]) => head)), ...calls.map(([, line = '']) => line)].join('\n'),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return JSON.parse(text.slice(0, text.indexOf('\n'))) as Head[];
}

const statuses = (heads: readonly Head[]): unknown[] => heads.map(({ status }) => status ?? 'alone');

test('concurrent shared requests fill a quota exactly, and only the calls beyond it fail', async () => {
  const { url } = await scratch.start({ dataDir: await scratch.folder() });
  await place({ name: 'node', url }, 'demo', { quota: { objects: 10 } });
  const absent = { 'if-none-match': '*' };
  const first = [put('a'), put('a', 2), put('a', 3, absent), ...'bcdefg'.split('').map((id) => put(id))];
  expect(statuses(await share(url, 'first', first)).filter((status) => status === 200)).toHaveLength(8);
  const racing = Array.from({ length: 4 }, (_, n) => [
    put(`x${n}`),
    put('b', n),
    put(`y${n}`),
    put('c', n, absent),
  ]);
  const raced = await Promise.all(racing.map((calls, n) => share(url, `race-${n}`, calls)));
  expect(raced.flatMap(statuses).sort()).toEqual([
    ...Array<number>(3 + 4).fill(200),
    ...Array<number>(4).fill(412),
    ...Array<number>(5).fill(507),
  ]);
  expect(await request<object[]>(url, 'GET', 'v1/demo/objects')).toHaveLength(10);
  expect(statuses(await share(url, 'full', [put('z'), [{ op: 'delete', id: 'a' }]]))).toEqual([507, 204]);
  // There is room again, but a retry must not run a call that was refused.
  for (const [n, calls] of racing.entries()) expect(await share(url, `race-${n}`, calls)).toEqual(raced[n]);
  expect(await request<object[]>(url, 'GET', 'v1/demo/objects')).toHaveLength(9);
});

test('a restore can end between two calls, and an erasure leaves no byte of a call or of its retry', async () => {
  const dataDir = await scratch.folder();
  let server = await scratch.start({ dataDir });
  const { snapshot_id: snapshot } = await takeSnapshot(server.url);
  const [id, body] = [newCanary(), newCanary()];
  const calls = [put('a'), put('b'), put('c'), put(id, body), put(id, body, { 'if-none-match': '*' })];
  const heads = await share(server.url, 'key', calls);
  await server.stop();
  expect(await filesWith(dataDir, Buffer.from(body))).not.toEqual([]);

  const copy = await scratch.folder();
  await cp(dataDir, copy, { recursive: true });
  const objects = await restored(copy, '--snapshot-id', snapshot, '--to-seq', `${heads[2]?.commit_seq}`);
  expect(objects.map((object) => object.id)).toEqual(['a', 'b', 'c']);

  server = await scratch.start({ dataDir });
  const erasure = await request<{ id: string }>(server.url, 'POST', 'v1/demo/erase', { prefix: '~' });
  await until('the receipt', async () => {
    const { state } = await request<{ state: string }>(server.url, 'GET', `v1/demo/erasures/${erasure.id}`);
    return state === 'done';
  });
  const traces = async (): Promise<string[]> =>
    (await Promise.all([id, body].map((text) => filesWith(dataDir, Buffer.from(text))))).flat();
  expect(await traces()).toEqual([]);
  expect(statuses(await share(server.url, 'key', calls))).toEqual([200, 200, 200, 410, 410]);
  await until('the retry to be erased from the log', async () => (await traces()).length === 0);
});
