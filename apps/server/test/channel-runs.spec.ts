import { until } from '../../../tools/launcher/until';
import { SERVER_LIMITS } from '../src/config/server-limits';
import { frameOf, TestChannel } from './test-channel';
import { claims, KEY, mint, startTestServer } from './test-server';

// Goal: requests with numbers share a channel, so one that waits for a run delays no other, and ends like an HTTP request.
// Method: real servers, and a client that writes frames itself.

const HEADERS = {
  authorization: `Bearer ${mint(claims({ ns: 'demo', ops: ['GET', 'PUT', 'LEASE'] }))}`,
  'content-type': 'application/json',
};

const post = (path: string, body: object, number?: number): Buffer =>
  frameOf(['POST', `/v1/demo/runs${path}`, HEADERS, number].filter(Boolean), JSON.stringify(body));
const send = (id: string, number?: number): Buffer => post('', { id, thread: id }, number);
const claim = (number?: number): Buffer => post('/claim', { owner: 'w', ttl: 60, wait_seconds: 60 }, number);
const wait = (id: string, number: number): Buffer =>
  frameOf(['GET', `/v1/demo/runs/${id}?wait_seconds=60`, HEADERS, number]);

const idIn = (text: string) => (JSON.parse(text) as { id: string }).id;

async function open() {
  const test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
  return { test, channel: await TestChannel.open(test.server.httpPort) };
}

it('serves a whole run on one channel, while its caller waits', async () => {
  const { channel } = await open();
  expect(await channel.send(send('a', 1))).toMatchObject({ status: 200, number: 1 });
  const claimed = await channel.send(Buffer.concat([wait('a', 2), claim(3)]));
  expect(claimed.number).toBe(3);
  const [{ lease }] = JSON.parse(claimed.text) as [{ lease: { token: number } }];
  const end = { type: 'done', output: 42 };
  channel.socket.write(post('/reports', { reports: [{ run: 'a', token: lease.token, seq: 0, end }] }, 4));
  const responses = [await channel.response(), await channel.response()];
  const bodyOf = (wanted: number): unknown =>
    JSON.parse(responses.find(({ number }) => number === wanted)!.text);
  expect(bodyOf(2)).toMatchObject({ status: 'done', output: 42 });
  expect(bodyOf(4)).toMatchObject([{ status: 200 }]);
});

it.each([1, 7, 9, 300])('reads frames that arrive in pieces of %i bytes', async (size) => {
  const { channel } = await open();
  const bytes = Buffer.concat([send('a', 1), frameOf([99]), send('b', 2)]);
  for (let at = 0; at < bytes.length; at += size) {
    channel.socket.write(bytes.subarray(at, at + size));
    await new Promise(setImmediate);
  }
  const responses = [await channel.response(), await channel.response()];
  expect(responses.map(({ number, text }) => [number, idIn(text)]).sort()).toEqual([
    [1, 'a'],
    [2, 'b'],
  ]);
});

it.each([
  ['is cancelled', 1, (channel: TestChannel) => channel.socket.write(frameOf([1]))],
  ['loses its connection', 1, (channel: TestChannel) => channel.socket.destroy()],
  ['has no number, and its client sends no more', undefined, (channel: TestChannel) => channel.socket.end()],
])('gives no run to a claim that %s', async (_, number, leave) => {
  const { test, channel } = await open();
  const claiming = jest.spyOn(test.engine, 'claim');
  channel.socket.write(claim(number));
  await until('the claim', () => claiming.mock.calls.length > 0);
  leave(channel);
  await claiming.mock.results[0]!.value;
  const other = await TestChannel.open(test.server.httpPort);
  await other.send(send('a'));
  expect(JSON.parse((await other.send(claim())).text)).toMatchObject([{ run: { id: 'a', attempts: 1 } }]);
});

it('sends no response to a cancelled request, and accepts its number again', async () => {
  const { channel } = await open();
  await channel.send(send('a', 1));
  const response = await channel.send(Buffer.concat([wait('a', 2), frameOf([2]), send('b', 2)]));
  expect([response.number, idIn(response.text)]).toEqual([2, 'b']);
});

const get = (number: number, padding = ''): Buffer =>
  frameOf(['GET', '/v1/demo/objects/a', { ...HEADERS, padding }, number]);
const MOST = SERVER_LIMITS.channelRequests;

it.each([
  ['too many requests', Array.from({ length: MOST + 1 }, (_, at) => get(at + 1)), MOST],
  ['too many bytes', [get(1, 'x'.repeat(1_000)), get(2, 'x'.repeat(64_500))], 1],
  ['a number that is in use', [get(1), get(1)], 1],
])('finishes the running requests, and closes the channel, after %s', async (_, frames, served) => {
  const { test, channel } = await open();
  const idle = await TestChannel.open(test.server.httpPort);
  const read = test.engine.read.bind(test.engine);
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  jest.spyOn(test.engine, 'read').mockImplementation((...request) => released.then(() => read(...request)));
  await new Promise((resolve) => channel.socket.write(Buffer.concat(frames), resolve));
  // The server has read the earlier frames once this write is committed.
  await idle.send(send('a'));
  release();
  for (let count = 0; count < served; count++) expect((await channel.response()).status).toBe(404);
  await channel.closed;
  await expect(channel.response()).rejects.toThrow('closed');
});

it('ends the waits of a channel at a stop', async () => {
  const { test, channel } = await open();
  await channel.send(send('a', 1));
  await channel.send(claim(2));
  await channel.send(Buffer.concat([wait('a', 3), claim(4), get(5)]));
  await test.server.stop();
  const numbers = [(await channel.response()).number, (await channel.response()).number];
  expect(numbers.sort()).toEqual([3, 4]);
  await channel.closed;
});
