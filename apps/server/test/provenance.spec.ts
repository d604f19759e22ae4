import { decodeChangeBatches, encodeChangeBatches } from '#codec';
import { commitSeq, type Provenance } from '#contracts';
import { readChanges } from '#state-machine';
import { claims, KEY, mint, type SendOptions, startTestServer, type TestServer } from './test-server';

/**
 * Goal: every version and deletion names its author and trace, and no client can forge an author. Method: real servers
 * with and without a key.
 */
const NS = '/v1/agent%3A%2F%2Fdemo';
const trace = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';

let open: TestServer;
let secured: TestServer;
beforeAll(async () => {
  open = await startTestServer();
  secured = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});

const put = (server: TestServer, options: SendOptions) =>
  server.send('PUT', `${NS}/objects/other`, { json: {}, ...options });

it('records every kind of write in the history and in the changes for watchers', async () => {
  const writes: readonly (readonly [by: string | undefined, method: string, path: string, json?: object])[] =
    [
      ['","commit_seq":1,"by":"x', 'PUT', 'objects/a', {}],
      ['worker', 'POST', 'claim', { owner: 'w', ttl: 600 }],
      [undefined, 'PATCH', 'objects/a', { body: { by: 'forged' } }],
      ['cleaner', 'DELETE', 'objects/a'],
      ['Zoë', 'POST', 'batch', { ops: [{ op: 'put', id: 'a' }] }],
      ['sweeper', 'POST', 'delete', { prefix: 'a' }],
    ];
  for (const [by, method, path, json] of writes) {
    const headers: SendOptions['headers'] = by
      ? { 'x-actor': by, traceparent: trace }
      : { 'content-type': 'application/merge-patch+json' };
    expect((await open.send(method, `${NS}/${path}`, { json, headers })).text).not.toContain('"code"');
  }
  const expected = writes.map(([by]) => (by ? { by, trace } : {}));
  const history = (await open.send('GET', `${NS}/objects/a/history`)).json<Provenance[]>();
  expect(history.reverse().map(({ by, trace }) => ({ by, trace }))).toEqual(expected);
  const { batches } = readChanges(open.state(), 'agent://demo', commitSeq(1), 1e6);
  const received = decodeChangeBatches(encodeChangeBatches(batches));
  expect(received.map(({ provenance = {} }) => provenance)).toEqual(expected);
});

it.each([
  [{ sub: 'ada', jti: 't1' }, 'ada'],
  [{ jti: 't1' }, 't1'],
  [{}, undefined],
])('takes the author from the claims %j, never from X-Actor', async (given, by) => {
  const response = await put(secured, { token: mint(claims(given)), headers: { 'x-actor': 'forged' } });
  expect([response.status, response.json().by]).toEqual([200, by]);
});

it('ignores a malformed traceparent and rejects a long X-Actor', async () => {
  const response = await put(open, { headers: { traceparent: 'x' } });
  expect([response.status, response.json().trace]).toEqual([200, undefined]);
  expect((await put(open, { headers: { 'x-actor': 'x'.repeat(257) } })).status).toBe(400);
});

it('replays a retry that has another trace', async () => {
  const first = await put(open, { headers: { 'idempotency-key': 'k', traceparent: trace } });
  expect((await put(open, { headers: { 'idempotency-key': 'k' } })).text).toBe(first.text);
});
