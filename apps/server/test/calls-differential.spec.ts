import * as fc from 'fast-check';
import { propertyRuns } from '#testkit';
import { share, type TestCall } from './shared-requests';
import { startTestServer, type TestResponse, type TestServer } from './test-server';

/**
 * Goal: calls in a shared request have the same responses and leave the same data as the same calls on their ordinary
 * routes, and a retry returns the same bytes. Method: two servers get the same random calls, valid and invalid.
 */
const IDS = ['a', 'b', 'ä "/\\'];

let alone: TestServer;
let shared: TestServer;
beforeAll(async () => {
  [alone, shared] = [await startTestServer(), await startTestServer()];
});

const id = fc.constantFrom(...IDS, ...IDS, 'control\u0001');
/** Positions are relative to the start of a run. */
const condition = fc.oneof(
  { weight: 6, arbitrary: fc.constant({}) },
  fc.integer({ min: 1, max: 8 }).map((seq) => ({ 'if-match': `+${seq}` })),
  fc.constantFrom<Record<string, string>>(
    { 'if-none-match': '*' },
    { 'if-match': 'twelve' },
    { 'if-resource': 'lock', 'if-fence': '+1' },
    { 'if-resource': 'lock', 'if-fence': '0' },
    { 'x-actor': 'ada', traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01` },
  ),
);
const put = fc.constantFrom(
  '{}',
  '{"body":{"n":1.0,"big":12345678901234567890,"2":"\\u00e4\\n"},"tags":{"z":"1","a":"\\",\\"commit_seq\\":"}}',
  '{"type":"task","body":[1],"ttl_seconds":3600,"parents":["p"],"attempts":2}',
  '{"body":{"n":2},"tags":{"a":"x"},"not_before":"2030-01-01T00:00:00Z"}',
  '{"bodies":1}',
  '{"body":"\\ud800"}',
  '{"body":',
  '',
);
const patch = fc.constantFrom(
  '{"body":{"n":3.50},"tags":{"a":null}}',
  '[{"op":"test","path":"/body/n","value":2},{"op":"add","path":"/body/m","value":1}]',
  '[{"op":"jump"}]',
  '{"id":"other"}',
);
const batch = fc.constantFrom(
  '{"ops":[{"op":"put","id":"a","body":1},{"op":"patch","id":"b","patch":{"body":2}}]}',
  '{"ops":[{"op":"check","id":"a"},{"op":"put","id":"b","body":{"n":2}}]}',
  '{"ops":[{"op":"check","id":"a"}]}',
  '{"ops":[{"op":"delete","id":"a"},{"op":"delete","id":"b"}]}',
  '{"ops":[]}',
);
const append = fc.record({
  op: fc.constant('append'),
  id: fc.constantFrom('log', 'log', 'missing'),
  body: fc.constantFrom('"one\\n"', '"ä"', ''),
  headers: fc
    .constantFrom<Record<string, string>>(
      {},
      { 'stream-closed': 'true' },
      { 'content-type': 'image/png' },
      { 'if-none-match': '*' },
      ...['0', '1', '3'].map((seq) => ({ 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': seq })),
    )
    .map((headers) => ({ 'content-type': 'text/plain', ...headers })),
});
const writes = fc
  .array(
    fc.oneof(
      { weight: 3, arbitrary: fc.record({ op: fc.constant('put'), id, headers: condition, body: put }) },
      fc.record({ op: fc.constant('patch'), id, headers: condition, body: patch }),
      fc.record({ op: fc.constant('delete'), id, headers: condition }),
      fc.record({ op: fc.constant('batch'), headers: condition, body: batch }),
      append,
    ) as fc.Arbitrary<TestCall>,
    { minLength: 1, maxLength: 20, size: 'max' },
  )
  // Appends that follow each other in the command share a position. A valid put separates them.
  .map((calls) => calls.flatMap((call) => (call.op === 'append' ? [call, SEPARATOR] : [call])));
const SEPARATOR: TestCall = { op: 'put', id: 'separator', body: '{}' };

function sendAlone(ns: string, { op, id: name, headers, body = '' }: TestCall): Promise<TestResponse> {
  const path = `/v1/${ns}/${op === 'append' ? 'streams' : 'objects'}/${encodeURIComponent(String(name))}`;
  if (op === 'batch') return alone.send('POST', `/v1/${ns}/batch`, { headers, body });
  if (op === 'append')
    return alone.send('POST', path, { headers, body: body && (JSON.parse(body) as string) });
  const format = body.startsWith('[') ? 'json' : 'merge';
  const type = op === 'patch' ? { 'content-type': `application/${format}-patch+json` } : undefined;
  return alone.send(op.toUpperCase(), path, { headers: { ...headers, ...type }, body });
}

const timeless = (text: string): string =>
  text.replace(/"(ts|created_at|expires_at|request_id)":"[^"]*"/g, '"$1":""');
const STREAM_HEADERS = /^(?:stream|producer)-/;

async function expectSame(ns: string, calls: readonly TestCall[], key: string): Promise<void> {
  const options = { headers: { 'idempotency-key': key, 'x-request-id': key } };
  const first = await share(shared, ns, calls, options);
  expect(first.results).toHaveLength(calls.length);
  for (const [at, call] of calls.entries()) {
    const { status, headers, text } = await sendAlone(ns, call);
    const result = first.results[at];
    expect([result?.status, result?.commit_seq, result?.headers ?? {}, timeless(result?.text ?? '')]).toEqual(
      [
        status,
        headers['x-commit-seq'] && Number(headers['x-commit-seq']),
        Object.fromEntries(Object.entries(headers).filter(([name]) => STREAM_HEADERS.test(name))),
        timeless(text),
      ],
    );
  }
  expect((await share(shared, ns, calls, options)).text).toBe(first.text);
}

it('gives shared calls the results of ordinary requests', async () => {
  let runs = 0;
  const both = (...request: Parameters<TestServer['send']>): Promise<TestResponse[]> =>
    Promise.all([alone.send(...request), shared.send(...request)]);
  await fc.assert(
    fc.asyncProperty(writes, async (relative) => {
      const ns = `run-${++runs}`;
      const [lease] = await both('POST', `/v1/${ns}/lease/acquire`, {
        json: { key: 'lock', owner: 'o', ttl: 600 },
      });
      await both('PUT', `/v1/${ns}/streams/log`, { headers: { 'content-type': 'text/plain' } });
      const start = (lease?.json<{ token: number }>().token ?? 0) - 1;
      const absolute = ([name, value]: [string, string]): [string, string] => {
        const seq = start + Number(value);
        return [name, !value.startsWith('+') ? value : name === 'if-match' ? `"${seq}"` : `${seq}`];
      };
      const calls = relative.map((call) => ({
        ...call,
        headers: Object.fromEntries(Object.entries(call.headers ?? {}).map(absolute)),
      }));
      await expectSame(ns, calls, 'writes');
      await expectSame(
        ns,
        [...IDS, 'control\u0001', 'none'].map((name) => ({ op: 'get', id: name })),
        'gets',
      );
      const reads = ['objects', 'objects/a/history', 'objects/b/history', 'streams/log?offset=-1', 'commits'];
      const query = both('POST', `/v1/${ns}/query`, { json: { tags: { a: 'x' } } });
      for (const pair of [...reads.map((path) => both('GET', `/v1/${ns}/${path}`)), query]) {
        const [expected, found] = (await pair).map(({ text }) => timeless(text));
        expect(found).toBe(expected);
      }
    }),
    { ...propertyRuns(20261226, 40), endOnFailure: true },
  );
}, 60_000);
