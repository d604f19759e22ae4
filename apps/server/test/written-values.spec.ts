// Numbers, times and encodings as clients write them, through the HTTP API.
import { until } from '../../../tools/launcher/until';
import { type TestServer, startTestServer } from './test-server';

const BODY = '{"id":1187340923451236419,"ratio":1.0,"list":[-0,1e-05,0.10000000000000001,1E3]}';
const JSON_PATCH = { 'content-type': 'application/json-patch+json' };
const MERGE_PATCH = { 'content-type': 'application/merge-patch+json' };

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer();
});

const send = (method: string, path: string, body?: string | Buffer, headers?: Record<string, string>) =>
  test.send(method, `/v1/${path}`, { body, headers });

describe('the numbers of a body', () => {
  it('stay as written in puts, batches, histories and projections', async () => {
    expect((await send('PUT', 'n/objects/a', `{ "body": ${BODY} }`)).text).toContain(`"body":${BODY},`);
    await send(
      'POST',
      'n/batch',
      `{"ops":[{"op":"put","id":"b","body":${BODY}},{"op":"put","id":"c","body":2.0}]}`,
    );
    expect((await send('GET', 'n/objects/b')).text).toContain(`"body":${BODY},`);
    expect((await send('GET', 'n/objects/c')).text).toContain('"body":2.0,');
    expect((await send('GET', 'n/objects/a/history')).text).toContain(`"body":${BODY},`);
    expect((await send('POST', 'n/query', '{"fields":["id"]}')).text).toContain('{"id":1187340923451236419}');
  });

  it('stay as written in both kinds of patches, whether the patch changes them or not', async () => {
    await send('PUT', 'n/objects/p', `{"body":${BODY}}`);
    const merged = await send('PATCH', 'n/objects/p', '{"body":{"ratio":{"x":2.50}}}', MERGE_PATCH);
    expect(merged.text).toContain(BODY.replace('1.0,', '{"x":2.50},'));
    const steps =
      '[{"op":"test","path":"/body/list/3","value":1000},{"op":"copy","from":"/body/id","path":"/body/ratio"},' +
      '{"op":"replace","path":"/body/list","value":9007199254740993}]';
    expect((await send('PATCH', 'n/objects/p', steps, JSON_PATCH)).text).toContain(
      '{"id":1187340923451236419,"ratio":1187340923451236419,"list":9007199254740993}',
    );
    const neighbour = '[{"op":"test","path":"/body/id","value":1187340923451236418}]';
    expect((await send('PATCH', 'n/objects/p', neighbour, JSON_PATCH)).status).toBe(412);
    const intoNumber = '[{"op":"add","path":"/body/id/x","value":1}]';
    expect((await send('PATCH', 'n/objects/p', intoNumber, JSON_PATCH)).status).toBe(409);
  });

  it('differ from parameters, where 60.0 means 60', async () => {
    expect((await send('PUT', 'n/objects/t', '{"ttl_seconds":60.0}')).text).toContain('"ttl_seconds":60,');
    const steps = '[{"op":"add","path":"/ttl_seconds","value":90.0}]';
    expect((await send('PATCH', 'n/objects/t', steps, JSON_PATCH)).text).toContain('"ttl_seconds":90,');
  });

  it.each(['NaN', 'Infinity', '-Infinity'])('cannot be %s, which the error names', async (word) => {
    const { detail } = (await send('PUT', 'n/objects/x', `{"body":[${word}]}`)).json();
    expect(detail).toContain(`column 10: ${word.replace('-', '')} is not a JSON number`);
  });
});

describe.each(['scanned', 'indexed'])('where in a namespace that is %s', (ns) => {
  beforeAll(async () => {
    const indexes = ns === 'indexed' ? ['$.n'] : [];
    await test.send('PUT', `/admin/namespaces/${ns}`, { json: { indexes } });
    await until('the index', async () =>
      (await test.send('GET', `/admin/namespaces/${ns}`)).text.includes('"indexes_building":[]'),
    );
    const numbers = [
      '1.0',
      '1187340923451236418',
      '1187340923451236419',
      '1187340923451236420',
      '[9007199254740993]',
    ];
    for (const [at, n] of numbers.entries()) await send('PUT', `${ns}/objects/${at}`, `{"body":{"n":${n}}}`);
  });

  it.each([
    ['1', '0'],
    ['1187340923451236419', '2'],
    ['1187340923451236400', ''],
    ['{"ne":1187340923451236419}', '0134'],
    ['{"gt":1187340923451236419}', '3'],
    ['{"gt":1187340923451236400}', '123'],
    ['{"gte":1187340923451236419,"lt":1187340923451236420}', '2'],
    ['{"lte":1.187340923451236418e18}', '01'],
    ['{"in":[1.00,1187340923451236420]}', '03'],
    ['[9007199254740993]', '4'],
    ['[9007199254740992]', ''],
    ['{"eq":{}}', ''],
  ])('compares %s exactly', async (condition, ids) => {
    const page = await send('POST', `${ns}/query?count=true`, `{"where":{"$.n":${condition}}}`);
    expect(
      page
        .json<{ id: string }[]>()
        .map(({ id }) => id)
        .join(''),
    ).toBe(ids);
    expect(page.headers['x-total-count']).toBe(`${ids.length}`);
  });

  it('uses the index only if there is one', async () => {
    const json = { ns, where: { '$.n': { gt: 1e18 } } };
    const plan = (await test.send('POST', '/admin/explain-query', { json })).json();
    expect(plan.index).toBe(ns === 'indexed' ? 'field $.n' : 'objects');
  });
});

describe('a time', () => {
  const requests = (time: string) =>
    [
      ['PUT', `{"not_before":"${time}"}`, undefined],
      ['PATCH', `{"not_before":"${time}"}`, MERGE_PATCH],
      ['PATCH', `[{"op":"add","path":"/not_before","value":"${time}"}]`, JSON_PATCH],
    ] as const;

  it('is read as people type it', async () => {
    for (const [method, body, headers] of requests('2027-02-03 08:00:00+0200')) {
      await send('PUT', 'times/objects/a', '{}');
      const { not_before: notBefore } = (await send(method, 'times/objects/a', body, headers)).json();
      expect(notBefore).toBe('2027-02-03T06:00:00.000Z');
    }
  });

  it('is refused if its day does not exist', async () => {
    const time = '2027-02-30T00:00:00Z';
    for (const [method, body, headers] of requests(time))
      expect((await send(method, 'times/objects/a', body, headers)).json().detail).toContain('has 28 days');
    expect((await send('GET', `times/objects/a?at=${time}`)).json().detail).toContain('has 28 days');
  });
});

it.each([
  ['a byte order mark', Buffer.from('\ufeff{"body":"ü"}')],
  ['UTF-16', Buffer.from('\ufeff{"body":"ü"}\r\n', 'utf16le')],
  ['UTF-16 of ASCII without a byte order mark', Buffer.from('{"body":"\\u00fc"}', 'utf16le')],
])('a request with %s is read like the clean form', async (_name, bytes) => {
  expect((await send('PUT', 'n/objects/encoded', bytes)).json().body).toBe('ü');
});
