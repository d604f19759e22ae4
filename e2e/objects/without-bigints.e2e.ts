import { Client, JsonNumber } from '#client';
import { Scratch } from '../../tools/launcher/scratch';

// Goal: a client with `bigints: false` returns a large integer as a `number` from every call.
// Method: a default client writes the integer to a real node, and the other client reads it.

/** The digits that `JSON.stringify` writes for this time in nanoseconds. */
const NANOSECONDS = 1767225600123456800n;
const WRITTEN = { at: NANOSECONDS, text: 'hello' };
const body = { at: Number(NANOSECONDS), text: 'hello' };

const scratch = new Scratch();
let url: string;
let writer: Client;
let reader: Client;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  writer = new Client(url);
  reader = new Client(url, { bigints: false });
  await writer.put('times', { id: 'a', body: WRITTEN });
});
afterAll(() => scratch.clear());

async function first<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

test('reads, patches and claims', async () => {
  const times = reader.namespace('times');
  expect(await times.get('a')).toMatchObject({ body });
  expect(await times.query({ where: { '$.at': body.at } }).all()).toMatchObject([{ body }]);
  expect(await times.search({ text: 'hello' })).toMatchObject([{ object: { body } }]);
  expect(await times.history('a').all()).toMatchObject([{ body }]);
  expect(await times.patch('a', { tags: { seen: 'yes' } })).toMatchObject({ body });
  const [claimed] = await times.claim();
  await claimed?.lease.release();
  expect(claimed?.object.body).toEqual(body);
  expect((await writer.get('times', 'a')).body).toEqual(WRITTEN);
});

test('concurrent calls of a session, which share requests', async () => {
  const session = new Client(url, { bigints: false, shareRequests: true }).session();
  const objects = await Promise.all(Array.from({ length: 50 }, () => session.get('times', 'a')));
  for (const object of objects) expect(object.body).toEqual(body);
});

test.each([false, true])('watches, with shareWatches: %s', async (shareWatches) => {
  const watch = new Client(url, { bigints: false, shareWatches }).watch('times', { initial: true });
  expect(await first(watch)).toMatchObject({ object: { body } });
});

test('streams', async () => {
  const stream = await writer.namespace('streams').stream('s').create({ contentType: 'application/json' });
  await stream.close(WRITTEN);
  expect(await first(reader.namespace('streams').stream('s').read())).toEqual(body);
});

test('runs', async () => {
  const { id } = await writer.runs('runs').send('thread', WRITTEN);
  expect((await reader.runs('runs').get(id)).input).toEqual(body);
});

test('errors', async () => {
  await writer.put('base', { id: 'a', body: { at: 0 } });
  await writer.namespace('base').fork('fork');
  await writer.put('base', { id: 'a', body: { at: NANOSECONDS } });
  await writer.put('fork', { id: 'a', body: { at: 1 } });
  await expect(reader.namespace('base').merge('fork')).rejects.toMatchObject({
    conflicts: [{ ours: { body: { at: body.at } } }],
  });
});

test('exactNumbers takes precedence', async () => {
  const exact = new Client(url, { bigints: false, exactNumbers: true });
  expect(await exact.get('times', 'a')).toMatchObject({ body: { at: new JsonNumber(`${NANOSECONDS}`) } });
});
