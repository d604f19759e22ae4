import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { ScriptedNode } from '../../test/scripted-node';

/**
 * Goal: every command returns its result or names the next step. Method: run the program against a small HTTP server.
 */
const OBJECT = {
  id: 'task-1',
  ns: 'agent://demo',
  type: 'task',
  body: { status: 'running' },
  tags: { priority: 'high' },
  commit_seq: 12,
};
const NS = '/v1/agent%3A%2F%2Fdemo';

const node = new ScriptedNode(OBJECT);
const run = node.run.bind(node);
const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-cli-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const put = (...more: readonly string[]): readonly string[] => ['put', 'agent://demo', 'task-1', ...more];

test.each([
  [put('{"a":1}'), 'PUT', '/objects/task-1', { body: { a: 1 } }],
  [
    put('"x"', '--type', 't', '--tag', 'a=b=c', '--tag', 'd=', '--ttl', '2m'),
    'PUT',
    '/objects/task-1',
    { body: 'x', type: 't', tags: { a: 'b=c', d: '' }, ttl_seconds: 120 },
  ],
  [['get', 'agent://demo', 'a/b', '--at-seq', '5'], 'GET', '/objects/a%2Fb?at_seq=5', undefined],
  [['patch', 'agent://demo', 'x', '{"body":{"a":null}}'], 'PATCH', '/objects/x', { body: { a: null } }],
  [
    ['lease', 'acquire', 'agent://demo', 'k', '--owner', 'w', '--ttl', '60'],
    'POST',
    '/lease/acquire',
    { key: 'k', owner: 'w', ttl: 60 },
  ],
  [
    ['lease', 'renew', 'agent://demo', 'k', '--owner', 'w', '--fence', '7'],
    'POST',
    '/lease/renew',
    { key: 'k', owner: 'w', token: 7, ttl: 30 },
  ],
  [['lease', 'show', 'agent://demo', 'k'], 'GET', '/lease/k', undefined],
])('%j sends %s %s and prints the response as one JSON line', async (args, method, url, body) => {
  const { out, err, code } = await run(args);
  expect({ err, code, lines: out.split('\n').length }).toEqual({ err: '', code: 0, lines: 2 });
  expect(JSON.parse(out)).toEqual(OBJECT);
  expect(node.received.map((one) => [one.method, one.url])).toEqual([[method, NS + url]]);
  if (body !== undefined) expect(JSON.parse(node.received[0]?.body ?? '')).toEqual(body);
});

test('lease claim prints the claimed object with its lease, and fails if there is none', async () => {
  const claimed = { object: OBJECT, lease: { key: 'task-1', token: 13 } };
  node.reply = { status: 200, text: JSON.stringify([claimed]) };
  const args = ['lease', 'claim', 'agent://demo', '--owner', 'w', '--type', 'task', '--wait', '60'];
  expect(JSON.parse((await run(args)).out)).toEqual(claimed);
  const [request] = node.received;
  const body = { owner: 'w', ttl: 30, filter: { type: 'task' }, wait_seconds: 60 };
  expect([request?.url, JSON.parse(request?.body ?? '')]).toEqual([`${NS}/claim`, body]);
  node.reply = { status: 204, text: '' };
  expect(await run(args)).toMatchObject({
    out: '',
    code: 1,
    err: expect.stringContaining('--wait') as string,
  });
});

test('sends conditions as headers', async () => {
  await run(put('1', '--if-match', '12'));
  await run(put('1', '--create'));
  expect(node.received.map(({ headers }) => [headers['if-match'], headers['if-none-match']])).toEqual([
    ['"12"', undefined],
    [undefined, '*'],
  ]);
});

test('reads the body from a file', async () => {
  const file = path.join(folder, 'body.json');
  writeFileSync(file, '{"from":"file"}');
  await run(put('--file', file));
  expect(JSON.parse(node.received[0]?.body ?? '')).toEqual({ body: { from: 'file' } });
});

test('delete prints the deleted object id', async () => {
  node.reply = { status: 204, text: '', headers: { 'x-commit-seq': '14' } };
  const { out } = await run(['delete', 'agent://demo', 'task-1']);
  expect(JSON.parse(out)).toEqual({ deleted: true, id: 'task-1', commit_seq: 14 });
});

test('delete with conditions repeats the request until nothing matches', async () => {
  const replies = [true, false].map((more) => JSON.stringify({ deleted: 2, commit_seq: 14, more }));
  node.reply = { status: 200, text: replies[0] ?? '', next: { status: 200, text: replies[1] ?? '' } };
  const { out } = await run(['delete', 'agent://demo', '--prefix', 'a/', '--tag', 'k=v']);
  expect(JSON.parse(out)).toEqual({ deleted: 4, commit_seq: 14, more: false });
  expect(node.received.map(({ url, body }) => [url, JSON.parse(body) as unknown])).toEqual(
    Array(2).fill([`${NS}/delete`, { prefix: 'a/', tags: { k: 'v' } }]),
  );
});

test('history prints the time, the author and the changes of each version', async () => {
  const stored = { ...OBJECT, type: 'task', tags: {}, created_seq: 12 };
  const versions = [
    { deleted: true, reason: 'expired', id: 'task-1', commit_seq: 14, ts: 't3' },
    { ...stored, commit_seq: 13, ts: 't2', by: 'coder', body: { status: 'done', steps: [1, 2] } },
    { ...stored, commit_seq: 12, ts: 't1', by: 'planner', body: { status: 'open', steps: [1], due: 3 } },
  ];
  node.reply = { status: 200, text: JSON.stringify(versions) };
  const { out } = await run(['history', 'agent://demo', 'task-1'], { isInteractive: true });
  expect(out).toBe(`version 14  t3  expired
version 13  t2  changed by coder
  ~ body.status: "open" -> "done"
  + body.steps[1]: 2
  - body.due: 3
version 12  t1  created by planner
  + type: "task"
  + body.status: "open"
  + body.steps: [1]
  + body.due: 3
`);
  expect(node.received[0]?.url).toBe(`${NS}/objects/task-1/history?limit=1000`);
});

test('search prints scores and objects', async () => {
  node.reply = { status: 200, text: JSON.stringify([{ score: 0.5, object: OBJECT }]) };
  const { out } = await run(['search', 'agent://demo', 'run', '--output', 'table']);
  expect(out).toBe('SCORE  ID      BODY\n0.500  task-1  {"status":"running"}\n');
});

test('query --count prints only the number of objects', async () => {
  node.reply = { status: 200, text: '[]', headers: { 'x-total-count': '7' } };
  expect((await run(['query', 'agent://demo', '--type', 'task', '--count'])).out).toBe('7\n');
});

test('prefixes and namespaces usage print one line per result', async () => {
  node.reply = { status: 200, text: '["a","b"]' };
  expect((await run(['prefixes', 'agent://demo', '--prefix', 'x/'])).out).toBe('"a"\n"b"\n');
  const totals = { ns: 'agent://demo', objects: 1, bytes: 9 };
  node.reply = { status: 200, text: JSON.stringify([totals]) };
  expect(JSON.parse((await run(['namespaces', 'usage'])).out)).toEqual(totals);
  expect(node.received.at(-1)?.url).toBe('/v1/namespaces?limit=1000');
});

test('options take precedence over environment variables', async () => {
  const environment = { AGENTSTATE_ENDPOINT: 'http://127.0.0.1:1', AGENTSTATE_TOKEN: 'from-environment' };
  await run(['get', 'n', 'a', '--endpoint', node.endpoint], { environment });
  await run(['get', 'n', 'a', '--endpoint', node.endpoint, '--token', 'given'], { environment });
  expect(node.received.map(({ headers }) => headers['authorization'])).toEqual([
    'Bearer from-environment',
    'Bearer given',
  ]);
});

test('query combines conditions with a JSON query', async () => {
  node.reply = { status: 200, text: JSON.stringify([OBJECT]) };
  const { out } = await run([
    ...[
      'query',
      'agent://demo',
      '{"type":"task"}',
      '--tag',
      'p=high',
      '--where',
      '$.a.b>=1',
      '--where',
      '$.s=x y',
    ],
    ...['--where', '$.a.b<5', '--fields', 'a,s', '--order=-commit_seq', '--limit', '5'],
  ]);
  expect(JSON.parse(out)).toEqual(OBJECT);
  expect(JSON.parse(node.received[0]?.body ?? '')).toEqual({
    type: 'task',
    tags: { p: 'high' },
    where: { '$.a.b': { gte: 1, lt: 5 }, '$.s': { eq: 'x y' } },
    fields: ['a', 's'],
    order: '-commit_seq',
    limit: 5,
  });
});

test('list prints a table on a terminal and escapes control characters', async () => {
  node.reply = { status: 200, text: JSON.stringify([OBJECT, { ...OBJECT, id: 'a\u001b[2J', tags: {} }]) };
  const { out } = await run(['list', 'agent://demo'], { isInteractive: true });
  expect(out).toBe(`ID          TYPE  VERSION  TAGS           BODY
task-1      task  12       priority=high  {"status":"running"}
a\\u001b[2J  task  12       -              {"status":"running"}
`);
});

test('watch prints each event as one JSON line', async () => {
  const event = {
    type: 'PUT',
    ns: 'agent://demo',
    id: 'task-1',
    commit_seq: 12,
    ts: '2026-11-23T09:00:00.000Z',
  };
  node.reply = {
    status: 200,
    headers: { 'content-type': 'text/event-stream' },
    text: `id: 12\ndata: ${JSON.stringify({ ...event, object: OBJECT })}\n\n`,
  };
  const line = ['watch', 'agent://demo', '--after', '11', '--limit', '1'];
  const piped = await run(line);
  expect(JSON.parse(piped.out)).toEqual({ ...event, object: OBJECT });
  expect(node.received[0]?.headers['last-event-id']).toBe('11');
  const shown = await run(line, { isInteractive: true });
  expect(shown.out).toBe(
    '09:00:00.000  \u001b[32mPUT     \u001b[0m       12  task-1  {"status":"running"}\n',
  );
});

test('watch sends conditions on the body', async () => {
  const event = {
    type: 'LEAVE',
    ns: 'agent://demo',
    id: 'task-1',
    commit_seq: 12,
    ts: '2026-11-23T09:00:00.000Z',
  };
  const headers = { 'content-type': 'text/event-stream' };
  node.reply = { status: 200, headers, text: `id: 12\ndata: ${JSON.stringify(event)}\n\n` };
  const { out } = await run(['watch', 'agent://demo', '--where', '$.status=open', '--limit', '1']);
  expect(JSON.parse(out)).toEqual(event);
  const [request] = node.received;
  expect([request?.method, JSON.parse(request!.body)]).toEqual([
    'POST',
    { where: { '$.status': { eq: 'open' } } },
  ]);
});

test.each([
  [401, 'token_missing', {}, ['--token', 'token mint']],
  [403, 'operation_denied', {}, ['token mint']],
  [404, 'not_found', {}, ['There is none. (not_found)']],
  [412, 'precondition_failed', { current_commit_seq: 15 }, ['The current version is 15']],
  [409, 'lease_held', { owner: 'w', expires_at: '2026' }, ['w holds it until 2026']],
  [451, 'region_not_allowed', { allowed_regions: ['eu'] }, ['Use a node in eu', '--endpoint']],
  [400, 'invalid_request', { errors: [{ field: 'id', reason: 'too long' }] }, ['id: too long']],
])('the error for %d %s names the next step', async (status, code, extras, texts) => {
  node.reply = { status, text: JSON.stringify({ status, code, detail: 'There is none.', ...extras }) };
  const { out, err, code: exit } = await run(['get', 'agent://demo', 'x']);
  expect({ out, exit }).toEqual({ out: '', exit: 1 });
  for (const text of texts) expect(err).toContain(text);
  expect(err).not.toContain('    at ');
});

test('reports an endpoint that is not a node', async () => {
  node.reply = { status: 404, text: '<html>' };
  expect((await run(['get', 'n', 'x'])).err).toContain('Check the endpoint');
});

test.each([
  [['put', 'n', 'a', 'not json']],
  [['put', 'n', 'a', '1', '--tag', 'x']],
  [['put', 'n', 'a', '1', '--create', '--if-match', '1']],
  [['put', 'n', 'a', '1', '--if-match', 'x']],
  [['put', 'n', 'a', '1', '--ttl', 'long']],
  [['patch', 'n', 'a', '5']],
  [['get', 'n']],
  [['delete', 'n']],
  [['delete', 'n', 'a', '--all']],
  [['delete', 'n', '--all', '--prefix', 'a']],
  [['get', 'n', '']],
  [['get', 'n', 'a', '--endpoint', 'nowhere']],
  [['get', 'n', 'a', '--token', 'a b']],
  [['get', 'n', 'a', '--output', 'xml']],
  [['query', 'n', '[]']],
  [['search', 'n']],
  [['search', 'n', '--vector', '1']],
  [['search', 'n', 'x', '--embeddings-model', 'm']],
  [['search', 'n', 'x', '--embeddings-url', 'http://127.0.0.1:1']],
  [['search', 'n', 'x', '--embeddings-model', 'm', '--embeddings-url', 'localhost:1']],
  [['search', 'n', 'x', '--embeddings-model', 'm', '--embeddings-url', 'http://a:b@127.0.0.1:1']],
  [['mcp', '--ns', 'n', '--add-vectors']],
  [['query', 'n', '--where', 'status=x']],
  [['watch', 'n', '--initial', '--after', '1']],
  [['lease', 'renew', 'n', 'k']],
  [['completion', 'fish']],
])('%j is a usage error and sends no request', async (args) => {
  const { out, err, code } = await run(args);
  expect({ out, code, received: node.received }).toEqual({ out: '', code: 2, received: [] });
  expect(err).not.toBe('');
});

test.each([
  'get',
  'put',
  'patch',
  'delete',
  'list',
  'query',
  'history',
  'prefixes',
  'watch',
  'lease',
  'completion',
])('%s --help prints examples', async (name) => {
  const { out, code } = await run([name, '--help']);
  expect({ code, out }).toEqual({ code: 0, out: expect.stringContaining('Examples:') as string });
});

test.each([
  ['', 0],
  ['y', 1],
])('delete --all asks a person, and after the reply %j sends %i requests', async (reply, requests) => {
  node.reply = { status: 200, text: '{"deleted":1,"commit_seq":2,"more":false}' };
  await node.run(['delete', 'n', '--all'], { person: { ask: () => Promise.resolve(reply) } });
  expect(node.received).toHaveLength(requests);
});

test('runs send counts a negative delay as 0', async () => {
  await run(['runs', 'send', 'agent://demo', 'thread-7', '1', '--delay-seconds', '-1.5']);
  expect(JSON.parse(node.received[0]?.body ?? '')).toMatchObject({ delay_seconds: 0 });
});
