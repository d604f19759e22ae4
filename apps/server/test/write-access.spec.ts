import {
  type TestResponse,
  type SendOptions,
  type TestServer,
  claims,
  KEY,
  mint,
  startTestServer,
} from './test-server';

/**
 * Goal: a token with `PUT` but not `GET` reveals only the version of an object, and without `DELETE` it deletes
 * nothing. Method: a real server; every kind of write to an object with a secret.
 */
const NS = '/v1/agent%3A%2F%2Fdemo';
const OBJECT = `${NS}/objects/secret`;
const MERGE = { 'content-type': 'application/merge-patch+json' };
const JSON_PATCH = { 'content-type': 'application/json-patch+json' };
const SECRET = 'swordfish ,"ns":"';

let test: TestServer;
const tokenFor = (...ops: string[]): string => mint(claims({ ops }));
const send = (token: string, method: string, path: string, options: SendOptions): Promise<TestResponse> =>
  test.send(method, path, { token, ...options });
const outcome = (response: TestResponse): unknown => [response.status, response.json().code];
const denied = [403, 'operation_denied'];

beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
});
beforeEach(async () => {
  const json = { body: { secret: SECRET, pin: 1234 }, tags: { of: SECRET } };
  await send(tokenFor('PUT'), 'PUT', OBJECT, { json });
});

describe('a write by a token without GET', () => {
  const writes: readonly (readonly [string, string, string, SendOptions])[] = [
    ['put', 'PUT', OBJECT, { json: { body: 1 } }],
    ['post', 'POST', `${NS}/objects`, { json: { id: 'secret', body: 1 } }],
    ['merge patch', 'PATCH', OBJECT, { json: {}, headers: MERGE }],
    ['JSON Patch', 'PATCH', OBJECT, { json: [], headers: JSON_PATCH }],
  ];

  it.each(writes)('returns the id and the version: %s', async (_, method, path, options) => {
    const response = await send(tokenFor('PUT', 'DELETE'), method, path, options);
    const seq = Number(response.headers['x-commit-seq']);
    expect([response.status, response.json()]).toEqual([
      200,
      { id: 'secret', ns: 'agent://demo', commit_seq: seq },
    ]);
    expect(response.headers.etag).toBe(`"${seq}"`);
    const whole = await send(tokenFor('PUT', 'GET'), method, path, options);
    expect(whole.json()).toHaveProperty('body');
  });

  it('returns no content of a batch, even when the batch is repeated', async () => {
    const id = 'quotes " \\ ü ,"ns":"';
    const ops = [
      { op: 'patch', id: 'secret', patch: {} },
      { op: 'put', id, body: SECRET },
    ];
    const options = { json: { ops }, headers: { 'idempotency-key': 'batch' } };
    const whole = await send(tokenFor('PUT', 'GET'), 'POST', `${NS}/batch`, options);
    expect(whole.text).toContain('swordfish');
    const { commit_seq } = whole.json();
    const repeated = await send(tokenFor('PUT'), 'POST', `${NS}/batch`, options);
    expect(repeated.headers['idempotency-replayed']).toBe('true');
    expect(repeated.json()).toEqual({
      commit_seq,
      results: ['secret', id].map((one) => ({ id: one, ns: 'agent://demo', commit_seq })),
    });
  });

  it.each([
    ['test', [{ op: 'test', path: '/body/pin', value: 1234 }]],
    ['copy', [{ op: 'copy', from: '/body/pin', path: '/type' }]],
    ['move', [{ op: 'move', from: '/body/pin', path: '/type' }]],
  ])('cannot probe values with a JSON Patch: %s', async (_, json) => {
    const options = { json, headers: JSON_PATCH };
    expect(outcome(await send(tokenFor('PUT', 'DELETE'), 'PATCH', OBJECT, options))).toEqual(denied);
    const batch = { json: { ops: [{ op: 'patch', id: 'secret', patch: json }] } };
    expect(outcome(await send(tokenFor('PUT', 'DELETE'), 'POST', `${NS}/batch`, batch))).toEqual(denied);
  });
});

describe('a time to live from a token without DELETE', () => {
  const token = tokenFor('PUT', 'GET');

  it.each<readonly [string, string, string, SendOptions]>([
    ['put', 'PUT', OBJECT, { json: { ttl_seconds: 1 } }],
    ['put of a version', 'PUT', OBJECT, { json: { ttl_seconds: 1 }, headers: { 'if-match': '"1"' } }],
    ['post', 'POST', `${NS}/objects`, { json: { id: 'secret', ttl_seconds: 1 } }],
    ['merge patch', 'PATCH', OBJECT, { json: { ttl_seconds: 1 }, headers: MERGE }],
    [
      'JSON Patch',
      'PATCH',
      OBJECT,
      { json: [{ op: 'add', path: '/ttl_seconds', value: 1 }], headers: JSON_PATCH },
    ],
    [
      'whole',
      'PATCH',
      OBJECT,
      { json: [{ op: 'add', path: '', value: { ttl_seconds: 1 } }], headers: JSON_PATCH },
    ],
    [
      'copy',
      'PATCH',
      OBJECT,
      { json: [{ op: 'copy', from: '/body/pin', path: '/ttl_seconds' }], headers: JSON_PATCH },
    ],
    [
      'batch put',
      'POST',
      `${NS}/batch`,
      {
        json: {
          ops: [
            { op: 'put', id: 'new' },
            { op: 'put', id: 'secret', ttl_seconds: 1 },
          ],
        },
      },
    ],
    [
      'batch patch',
      'POST',
      `${NS}/batch`,
      { json: { ops: [{ op: 'patch', id: 'secret', patch: { ttl_seconds: 1 } }] } },
    ],
  ])('does not expire an existing object: %s', async (_, method, path, options) => {
    expect(outcome(await send(token, method, path, options))).toEqual(denied);
    const { text } = await send(token, 'GET', OBJECT, {});
    expect(text).toContain('swordfish');
    expect(text).not.toContain('expires_at');
  });

  it('is allowed for a new object, and patches can renew and remove it', async () => {
    const path = `${NS}/objects/heartbeat`;
    const created = await send(token, 'PUT', path, { json: { ttl_seconds: 60 } });
    expect([created.status, created.json().ttl_seconds]).toEqual([200, 60]);
    const renewed = await send(token, 'PATCH', path, { json: { body: 2 }, headers: MERGE });
    expect([renewed.status, renewed.json().ttl_seconds]).toEqual([200, 60]);
    const lasting = await send(token, 'PATCH', path, { json: { ttl_seconds: null }, headers: MERGE });
    expect([lasting.status, lasting.json().ttl_seconds]).toEqual([200, undefined]);
  });

  it('keeps the conditions of the client', async () => {
    const headers = { 'if-none-match': '*' };
    const response = await send(token, 'PUT', OBJECT, { json: { ttl_seconds: 1 }, headers });
    expect(outcome(response)).toEqual([412, 'precondition_failed']);
  });
});
