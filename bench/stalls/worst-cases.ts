import { setTimeout as delay } from 'node:timers/promises';
import type { Api } from './api';

type Measure = (request: string, send: () => Promise<unknown>) => Promise<void>;

const times = <Item>(length: number, item: (at: number) => Item): Item[] =>
  Array.from({ length }, (_, at) => item(at));
const tags = (count: number, value: string): object =>
  Object.fromEntries(times(count, (at) => [`k${at}`, value]));
const configure = (api: Api, ns: string, settings: object) =>
  api.send('PUT', `/admin/namespaces/${ns}`, settings);

/** Bodies of almost 1 MiB. The first is like an agent's state; the others take the longest to parse. */
const MESSAGES = { messages: times(3_400, () => ({ role: 'user', content: 'hello there, '.repeat(20) })) };
const MANY_KEYS = Object.fromEntries(times(95_000, (at) => [`k${at}`, 0]));
const EXACT_NUMBERS = `{${times(80_000, (at) => `"k${at}":1.0`).join()}}`;
const CALLS = 'application/vnd.agentstate.calls';
/** Time for the work that follows a request in the background. */
const AFTERMATH_MS = 3_000;

async function manyTags(api: Api, measure: Measure): Promise<void> {
  await api.fill('main', 1_560, { tags: tags(64, 'a') });
  await measure('fork 1,560 objects with 64 tags', () => api.send('POST', '/v1/main/fork', { to: 'try' }));
  await measure('batches of 128 that replace 64 tags each', () =>
    api.fill('try', 780, { tags: tags(64, 'b') }),
  );
  await measure('merge 100,000 changed tags', () => api.send('POST', '/v1/main/merge', { from: 'try' }));
  await measure('delete 100,000 tags', () => api.send('POST', '/v1/main/delete', {}));
  await measure('expire 1,560 objects with 64 tags', async () => {
    await api.fill('brief', 1_560, { tags: tags(64, 'a'), ttl_seconds: 1 });
    await api.until('/v1/brief/objects/999/history', /expired/);
    await api.until('/v1/brief/objects?limit=1', /^\[\]/);
  });
}

async function manyObjects(api: Api, measure: Measure): Promise<void> {
  await api.fill('main', 10_000, { tags: tags(5, 'a') });
  await api.send('POST', '/v1/main/fork', { to: 'try' });
  await api.fill('try', 10_000, { tags: tags(5, 'b'), body: 'x'.repeat(700) });
  await configure(api, 'main', { quota: { objects: 10_000 } });
  const before = /"newest":\{"commit_seq":(\d+)/.exec(await api.send('GET', '/v1/main/timeline'))?.[1] ?? '';
  for (const at of times(32, String))
    await api.send('POST', '/v1/main/claim', { owner: 'a', ttl: 60, filter: { tags: { k0: at } } });
  await measure('merge 10,000 changes of 9 MiB, with a quota and 32 filters of claims', () =>
    api.send('POST', '/v1/main/merge', { from: 'try' }),
  );
  await measure('diff across that merge', () =>
    api.send('GET', `/v1/main/diff?from_seq=${before}&limit=1000`),
  );
  await measure('query before that merge', () =>
    api.send('POST', '/v1/main/query', { at_seq: Number(before), where: { '$.a': 1 } }),
  );
  await measure('feed with that merge', () =>
    api.send('GET', `/v1/main/feed?offset=${before.padStart(16, '0')}_0`),
  );
  const watches = await Promise.all(
    times(200, (at) => api.watch('main', { prefix: `${9_800 + at}`, tags: { k0: 'b' } }, 'DELETE')),
  );
  await measure('delete 10,000 objects under 200 filters', () =>
    Promise.all([api.send('POST', '/v1/main/delete', {}), ...watches.map(({ seen }) => seen)]),
  );
  await measure('compact these commits', async () => {
    await configure(api, 'main', { history_retention_bytes: 1 });
    await api.until('/v1/main/objects/0/history', /^\[\]/);
  });
}

async function largeObjects(api: Api, measure: Measure): Promise<void> {
  await api.fill('runs', 60, { body: MESSAGES });
  const where = Object.fromEntries(
    times(32, (at) => [`$.messages[-${at + 1}]`, { in: times(128, (n) => ({ n })) }]),
  );
  await measure('query with 32 conditions', () => api.send('POST', '/v1/runs/query', { where }));
  await measure('initial watch with 32 conditions', async () => {
    const unmet = Object.fromEntries(times(32, (at) => [`$.approvals.agent${at}`, { exists: at === 31 }]));
    await (
      await api.watch('runs', { where: unmet, initial: true }, 'BOOKMARK')
    ).seen;
  });
  await measure('get 4 by their ids', () => api.send('POST', '/v1/runs/get', { ids: times(4, String) }));
  await measure('fork 60', () => api.send('POST', '/v1/runs/fork', { to: 'try' }));
  await measure('diff of 60 in two namespaces', () => api.send('GET', '/v1/runs/diff?with=try'));
  const watchAll = (request: object) =>
    Promise.all(
      times(64, (at) =>
        api.watch('runs', { where: { [`$.approvals.agent${at}`]: 'pending' }, ...request }, '"end"'),
      ),
    );
  const approvals = Object.fromEntries(times(64, (at) => [`agent${at}`, 'pending']));
  const live = await watchAll({});
  let position = 0;
  await measure('delete 60 under 64 live queries', async () => {
    position = (JSON.parse(await api.send('POST', '/v1/runs/delete', {})) as { commit_seq: number })
      .commit_seq;
    await api.send('PUT', '/v1/runs/objects/end', { body: { approvals } });
    await Promise.all(live.map(({ seen }) => seen));
  });
  await measure('16 live queries catch up with that deletion', async () => {
    const request = { where: { '$.approvals.agent0': 'pending' }, from_commit: position };
    await Promise.all(times(16, async () => (await api.watch('runs', request, '"end"')).seen));
  });
  await measure('erase 60 with a condition', async () => {
    await api.send('POST', '/v1/try/erase', { where: { '$.messages[-1].role': 'user' } });
    await api.until('/v1/try/objects/9/history', /^\[\]/);
    await delay(AFTERMATH_MS);
  });
}

async function denseJson(api: Api, measure: Measure): Promise<void> {
  const patchAll = (ns: string) =>
    api.send('POST', `/v1/${ns}/batch`, {
      ops: times(4, (at) => ({ op: 'patch', id: `${at}`, patch: { body: { n: 1 } } })),
    });
  await measure('put 95,000 keys', () => api.fill('keys', 4, { body: MANY_KEYS }));
  await measure('batch that patches 4 such objects', () => patchAll('keys'));
  await measure('JSON Patch of 1,000 operations', () => {
    const operations = times(1_000, (at) => ({ op: 'remove', path: `/body/k${at}` }));
    return api.send('PATCH', '/v1/keys/objects/0', operations, 'application/json-patch+json');
  });
  await measure('query that compares whole bodies', () =>
    api.send('POST', '/v1/keys/query', { where: { $: { in: times(128, (n) => ({ n })) } } }),
  );
  await measure('query that compares with such a body', () =>
    api.send('POST', '/v1/keys/query', { where: { $: { eq: MANY_KEYS } } }),
  );
  await measure('JSON Patch that copies 400,000 values', async () => {
    await api.fill('copies', 1, { body: [times(400, () => 0)] });
    const operations = times(1_000, () => ({ op: 'copy', from: '/body/0', path: '/body/-' }));
    await api.send('PATCH', '/v1/copies/objects/0', operations, 'application/json-patch+json');
  });
  await measure('query that selects fields', () => api.send('POST', '/v1/keys/query', { fields: ['k1'] }));
  await measure('put 80,000 keys with numbers such as 1.0', async () => {
    for (const id of times(4, String))
      await api.send('PUT', `/v1/numbers/objects/${id}`, `{"body":${EXACT_NUMBERS}}`);
  });
  await measure('batch that patches 4 such objects', () => patchAll('numbers'));
  await configure(api, 'indexed', { indexes: times(16, (at) => `$.k${at}`) });
  await api.fill('indexed', 8, { body: MANY_KEYS, ttl_seconds: 600 });
  await measure('patch 4 objects with 95,000 keys and 16 indexes', () => patchAll('indexed'));
  await measure('claim such objects', () =>
    api.send('POST', '/v1/indexed/claim', { owner: 'a', limit: 100, ttl: 60 }),
  );
  await measure('delete 8 such objects', () => api.send('POST', '/v1/indexed/delete', {}));
}

/** Operands of almost 1 MiB. Stored objects equal them, so that the comparison reads them to their end. */
async function largeOperands(api: Api, measure: Measure): Promise<void> {
  const members = (count: number, number: (at: number) => string): string =>
    `{${times(count, (at) => `"${at.toString(36)}_":${number(at)}`).join()}}`;
  const operands = {
    '90,000 keys with 1.0': members(90_000, () => '1.0'),
    '60,000 keys with as many spellings': members(60_000, (at) => `${at}.0e0`),
    '35,000 keys with 64-bit integers': members(35_000, (at) => `${2n ** 62n + BigInt(at)}`),
    '68,000 keys with numbers that no double has': members(68_000, () => '1e-999'),
    '90,000 keys with 1.0 and one 64-bit integer': members(90_000, (at) => (at > 0 ? '1.0' : `${2n ** 62n}`)),
    '250,000 numbers such as 1.0': `[${times(250_000, (at) => `${at % 10}.0`).join()}]`,
    '100,000 small objects': `[${times(100_000, () => '{"a":1.0}').join()}]`,
  };
  for (const [at, [name, operand]] of Object.entries(operands).entries()) {
    for (const id of times(3, String))
      await api.send('PUT', `/v1/n${at}/objects/${id}`, `{"body":${operand}}`);
    const where = `{"$":{"eq":${operand}}}`;
    await measure(`query with ${name}`, () => api.send('POST', `/v1/n${at}/query`, `{"where":${where}}`));
    await measure('live query with them, which is too large', () =>
      api.refusal('POST', `/v1/n${at}/watch`, `{"where":${where}}`),
    );
  }
  const list = `{"in":[${times(128, (at) => members(20, () => `${at}.0`)).join()}]}`;
  const where = `{${times(32, (at) => `"$[${at}]":${list}`).join()}}`;
  await api.send(
    'PUT',
    '/v1/lists/objects/0',
    `{"body":[${times(32, () => members(20, () => '127.0')).join()}]}`,
  );
  await measure('query with 32 lists of 128 objects', () =>
    api.send('POST', '/v1/lists/query', `{"where":${where}}`),
  );
}

async function sharedRequests(api: Api, measure: Measure): Promise<void> {
  const nested = '['.repeat(500_000) + ']'.repeat(500_000);
  await measure('put that is nested 500,000 deep', () => api.refusal('PUT', '/v1/calls/objects/0', nested));
  await measure('calls that are nested 500,000 deep', () =>
    api.refusal('POST', '/v1/calls/calls', nested, CALLS),
  );
  const heads = times(256, () => ({ op: 'batch' }));
  const batches = times(256, (call) => ({ ops: times(128, (at) => ({ op: 'put', id: `${call}-${at}` })) }));
  const lines = [heads, ...batches].map((line) => JSON.stringify(line)).join('\n');
  await measure('256 batches of 128 in one request', () => api.send('POST', '/v1/calls/calls', lines, CALLS));
}

async function manyStreams(api: Api, measure: Measure): Promise<void> {
  const data = 'x'.repeat(1_000_000);
  for (const id of times(256, String)) await api.send('PUT', `/v1/logs/streams/${id}`, data, 'text/plain');
  await measure('delete 256 streams of 1 MB', async () => {
    await api.send('DELETE', '/v1/logs');
    await delay(AFTERMATH_MS);
  });
}

/** Each gets a new server. */
export const WORST_CASES: Readonly<Record<string, (api: Api, measure: Measure) => Promise<void>>> = {
  tags: manyTags,
  objects: manyObjects,
  large: largeObjects,
  json: denseJson,
  operands: largeOperands,
  calls: sharedRequests,
  streams: manyStreams,
};
