import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { Embedder, type Pause } from './embedder';

// Goal: each text gets its own vector, and every fault of the service is an error without the key.
// Method: an HTTP server whose responses each test chooses.

const KEY = 'secret-key';
let respond: (response: ServerResponse, input: string[]) => void;
let requests: string[][];
const server = createServer((request, response) => {
  void json(request).then((body) => {
    const { input } = body as { input: string[] };
    requests.push(input);
    respond(response, input);
  });
});
beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
beforeEach(() => void (requests = []));
afterAll(() => void server.close().closeAllConnections());

function embedder(seconds = 60, apiKey = KEY, pause?: Pause): Embedder {
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/embeddings`);
  return new Embedder({ url, model: 'm', apiKey }, undefined, seconds, pause);
}

test('texts are shortened, sent once in groups, and matched with their vectors by index', async () => {
  respond = (response, input) => {
    const data = input.map((text, index) => ({ index, embedding: [text.length] }));
    response.end(JSON.stringify({ data: data.reverse() }));
  };
  const lengths = Array.from({ length: 40 }, (_, index) => index + 1);
  const one = embedder();
  expect((await one.vectorsOf(lengths.map((length) => 'x'.repeat(length)))).flat()).toEqual(lengths);
  expect(await one.vectorsOf(['xx', 'y'.repeat(9_000)])).toEqual([[2], [7_998]]);
  expect(requests.map((input) => input.length)).toEqual([32, 8, 1]);
});

test.each([
  [404, `no model\nfor ${KEY}`, '(status 404: no model for [key])'],
  [401, `wrong key ${KEY.slice(0, 8)}`, '(status 401: check AGENTSTATE_EMBEDDINGS_API_KEY)'],
  [200, '<html>', 'lacks a vector'],
  [200, '{"data":[]}', 'lacks a vector'],
  ...['[]', '[0,0]', '[1,null]', '[1e99]', '[[1]]', JSON.stringify(Array(4_097).fill(1))].map(
    (vector): [number, string, string] => [200, `{"data":[{"embedding":${vector}}]}`, 'lacks a vector'],
  ),
])('bad response %# is an error, after which no request is sent', async (status, body, message) => {
  respond = (response) => response.writeHead(status).end(body);
  const one = embedder();
  await expect(one.vectorsOf(['a'])).rejects.toThrow(message);
  await expect(one.vectorsOf(['b'])).rejects.toThrow(message);
  expect(requests).toEqual([['a']]);
});

test('a response that never ends is an error', async () => {
  respond = (response) => response.write('{"data":');
  await expect(embedder(0.05).vectorsOf(['a'])).rejects.toThrow('no response within 0.05 s');
});

test('the error for a key that is no valid header does not quote it', async () => {
  await expect(embedder(60, 'secret\nkey').vectorsOf(['a'])).rejects.toThrow(/^(?!.*secret).*\[key\]/s);
});

const sendLengths: typeof respond = (response, input) =>
  response.end(JSON.stringify({ data: input.map((text) => ({ embedding: [text.length] })) }));

test.each([
  [400, "This model's maximum context length is 512 tokens"],
  [400, 'Input length 900 exceeds maximum allowed token size 512'],
  [400, 'expected maxLength: 2048, actual: 3000'],
  [400, 'Range of input length should be [1, 2048]'],
  [400, 'the input token count is 25000 but the model supports up to 20000'],
  [413, ''],
  [422, '`inputs` must have less than 512 tokens'],
  [500, 'input is too large to process'],
])('status %i with %j halves the text that is too long, and no other', async (status, body) => {
  let limit = 1_000;
  respond = (response, input) =>
    input.some((text) => text.length > limit)
      ? response.writeHead(status).end(body)
      : sendLengths(response, input);
  const texts = ['a'.repeat(900), 'b'.repeat(3_000), 'c'];
  expect(await embedder().vectorsOf(texts)).toEqual([[900], [748], [1]]);
  limit = 0;
  await expect(embedder().vectorsOf(texts)).rejects.toMatchObject({ isAboutTexts: true });
});

test.each<[number, string | undefined, number[]]>([
  [429, undefined, [1, 2, 4, 8, 16, 32]],
  [503, 'soon', [1, 2, 4, 8, 16, 32]],
  [429, '7', [7, 7, 7, 7, 7, 7]],
  [502, 'Thu, 01 Jan 2015 00:00:00 GMT', [0, 0, 0, 0, 0, 0]],
  [408, '2', [2, 2, 2, 2, 2, 2]],
  [524, '2', [2, 2, 2, 2, 2, 2]],
  [429, '3600', []],
  [429, 'Fri, 01 Jan 2100 00:00:00 GMT', []],
  [400, '1', []],
  [501, undefined, []],
])('status %i with Retry-After %s is retried after %j seconds', async (status, retryAfter, expected) => {
  respond = (response) => response.writeHead(status, retryAfter ? { 'retry-after': retryAfter } : {}).end();
  const pauses: number[] = [];
  const one = embedder(60, KEY, (seconds) => Promise.resolve(void pauses.push(seconds)));
  await expect(one.vectorsOf(['a'])).rejects.toThrow(`status ${status}`);
  expect([pauses, requests.length]).toEqual([expected, expected.length + 1]);
});
