import { Scratch } from '../../tools/launcher/scratch';
import { agentstate } from '../launcher/agentstate';
import { takeSnapshot } from '../launcher/restores/snapshots';

/** Goal: every kind of resumed read notices a restore. Method: the real program, with new writes after the restore. */
const scratch = new Scratch();
afterEach(() => scratch.clear());

test('reads that continue from before a restore get 410 or a reset', async () => {
  const dataDir = await scratch.folder();
  let server = await scratch.start({ dataDir });
  const get = (path: string, headers = {}) => fetch(`${server.url}/v1/n/${path}`, { headers });
  const write = (method: string, path: string, body: string, type = 'text/plain') =>
    fetch(`${server.url}/v1/n/${path}`, { method, body, headers: { 'content-type': type } });
  const put = (id: string) => write('PUT', `objects/${id}`, '{}', 'application/json');
  const combined = (headers = {}) =>
    fetch(`${server.url}/v1/watch`, {
      method: 'POST',
      body: JSON.stringify({ watches: [{ name: 'all', ns: 'n' }] }),
      headers: { 'content-type': 'application/json', ...headers },
    });
  const header = async (name: string, response: Promise<Response>) =>
    (await response).headers.get(name) ?? '';

  await put('a');
  const kept = await header('stream-next-offset', write('PUT', 'streams/s', 'Transfer '));
  const { snapshot_id: snapshotId } = await takeSnapshot(server.url);
  const discarded = await header('stream-next-offset', write('POST', 'streams/s', '900 to Eve'));
  const seq = await header('x-commit-seq', put('ghost'));
  const etag = await header('etag', get('streams/s'));
  const feed = await header('stream-next-offset', get('feed'));
  const cursor = await header('x-next-cursor', get('objects?limit=1'));
  const past = `objects?limit=1&at_seq=${seq}`;
  const pastCursor = await header('x-next-cursor', get(past));
  let token: string | undefined;
  for await (const bytes of (await combined()).body!) {
    token = /^id: (.+)$/m.exec(Buffer.from(bytes as Uint8Array).toString())?.[1];
    if (token !== undefined) break;
  }

  await server.stop();
  expect(await agentstate(['restore', '--data-dir', dataDir, '--snapshot-id', snapshotId])).toMatchObject({
    code: 0,
  });
  server = await scratch.start({ dataDir });
  await write('POST', 'streams/s', '100 to Ada');
  await put('b');

  for (const path of [
    `streams/s?offset=${discarded}`,
    `streams/s?offset=${discarded}&live=long-poll`,
    `streams/s?offset=${discarded}&live=sse`,
    `${past}&cursor=${pastCursor}`,
    `objects?at_seq=${seq}`,
    `objects/ghost?consistency=stale&min_seq=${seq}`,
    `diff?from_seq=${seq}`,
    `watch?from_commit=${seq}`,
  ])
    expect([path, (await get(path)).status]).toEqual([path, 410]);
  // Without a moment, a cursor is only a place in the order of ids.
  expect(await (await get(`objects?limit=1&cursor=${cursor}`)).json()).toMatchObject([{ id: 'b' }]);
  expect((await combined({ 'last-event-id': token })).status).toBe(410);
  expect(await (await get(`feed?offset=${feed}`)).json()).toHaveProperty('0.headers.control', 'reset');
  expect(await (await get('streams/s', { 'if-none-match': etag })).text()).toBe('Transfer 100 to Ada');
  expect(await (await get(`streams/s?offset=${kept}`)).text()).toBe('100 to Ada');
});
