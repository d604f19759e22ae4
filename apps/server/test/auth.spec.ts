import { createHmac } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import { until } from '../../../tools/launcher/until';
import { KEY, NEXT_KEY, type TestServer, claims, mint, startTestServer } from './test-server';

const PATH = '/v1/agent%3A%2F%2Fdemo/objects/x';

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({
    CAP_KEY_ACTIVE_ID: 'active',
    CAP_KEY_ACTIVE: KEY,
    CAP_KEY_NEXT_ID: 'next',
    CAP_KEY_NEXT: NEXT_KEY,
    REGION: 'eu-west-1',
  });
});

async function outcome(
  token: string | undefined,
  options: { method?: string; path?: string; body?: string } = {},
) {
  const { method = 'PUT', path = PATH } = options;
  const body = options.body ?? (method === 'PUT' ? '{}' : undefined);
  const response = await test.send(method, path, { token, body });
  return response.status < 300 ? 'ok' : `${response.status} ${String(response.json().code)}`;
}

const encode = (part: unknown): string => Buffer.from(JSON.stringify(part)).toString('base64url');

/** Signs any header and payload; the library only mints well-typed tokens. */
function signed(header: Record<string, unknown>, payload: Record<string, unknown>): string {
  const input = `${encode({ alg: 'HS256', kid: 'active', ...header })}.${encode(payload)}`;
  const signature = createHmac('sha256', Buffer.from(KEY, 'base64')).update(input).digest('base64url');
  return `${input}.${signature}`;
}

describe('tokens', () => {
  it('end a watch when they expire, including the tolerated clock skew', async () => {
    const nowSeconds = Math.floor(Date.now() / 1_000);
    const watch = jest.spyOn(test.engine, 'watch');
    for (const [exp, ends] of [
      [nowSeconds + 10, nowSeconds + 10],
      [nowSeconds - 10, nowSeconds + 50],
    ] as const) {
      const token = mint(claims({ exp, ops: ['WATCH'] }));
      const stream = await fetch(`http://127.0.0.1:${test.server.httpPort}/v1/agent%3A%2F%2Fdemo/watch`, {
        headers: { authorization: `Bearer ${token}` },
      });
      expect(stream.status).toBe(200);
      expect(watch.mock.lastCall?.[0].expiresAtMs).toBe(ends * 1_000);
      await stream.body?.cancel();
    }
  });

  it('are valid with either key', async () => {
    expect(await outcome(mint(claims()))).toBe('ok');
    expect(await outcome(mint(claims(), { kid: 'next', key: NEXT_KEY }))).toBe('ok');
  });

  it('are required', async () => {
    expect(await outcome(undefined)).toBe('401 token_missing');
    const response = await test.send('GET', PATH, { headers: { authorization: 'Basic eDp5' } });
    expect([response.status, response.json().code]).toEqual([401, 'token_malformed']);
    expect(response.headers['www-authenticate']).toBe('Bearer');
  });

  it('are rejected if truncated, unsigned, or signed with another key', async () => {
    const token = mint(claims());
    expect(await outcome(token.slice(0, -5))).toBe('401 token_bad_signature');
    expect(await outcome(token.slice(0, 20))).toBe('401 token_malformed');
    expect(await outcome(mint(claims(), { key: NEXT_KEY }))).toBe('401 token_bad_signature');
    expect(await outcome(mint(claims(), { kid: 'other' }))).toBe('401 token_unknown_key');
    const none = `${encode({ alg: 'none', kid: 'active' })}.${encode(claims())}.`;
    expect(await outcome(none)).toBe('401 token_malformed');
    const hs512 = createSigner({ key: Buffer.from(KEY, 'base64'), algorithm: 'HS512', kid: 'active' })(
      claims(),
    );
    expect(await outcome(hs512)).toBe('401 token_malformed');
    const changed = token
      .split('.')
      .with(1, encode(claims({ ns: '*' })))
      .join('.');
    expect(await outcome(changed)).toBe('401 token_bad_signature');
  });

  it('have only one valid spelling, because another one would count as another owner', async () => {
    const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
    const token = mint(claims());
    const last = alphabet.indexOf(token.at(-1) as string);
    expect(await outcome(token)).toBe('ok');
    for (const spare of [1, 2, 3]) {
      const other = token.slice(0, -1) + (alphabet[last | spare] as string);
      expect(await outcome(other)).toBe('401 token_bad_signature');
    }
  });

  it('are valid only within their times, with 60 s of skew, also after the first use', async () => {
    const nowSeconds = Math.floor(Date.now() / 1_000);
    expect(await outcome(mint(claims({ exp: nowSeconds - 61 })))).toBe('401 token_expired');
    expect(await outcome(mint(claims({ exp: nowSeconds - 30 })))).toBe('ok');
    expect(await outcome(mint(claims({ nbf: nowSeconds + 120 })))).toBe('401 token_malformed');
    expect(await outcome(mint(claims({ iat: nowSeconds + 30 })))).toBe('ok');
    const short = mint(claims({ exp: nowSeconds + 10 }));
    expect(await outcome(short)).toBe('ok');
    jest.spyOn(Date, 'now').mockReturnValue((nowSeconds + 100) * 1_000);
    try {
      expect(await outcome(short)).toBe('401 token_expired');
    } finally {
      jest.restoreAllMocks();
    }
  });

  it.each([
    { exp: undefined },
    { exp: '9999999999' },
    { ns: 5 },
    { ns: undefined },
    { ns: [1] },
    { ns: { x: 1 } },
    { ops: 'PUT' },
    { ops: undefined },
    { regions: 'eu-west-1' },
    { max_bytes: '1' },
    { max_qps: null },
    { jti: 7 },
    { exp: 1e300 },
    { nbf: -1 },
    { iat: 1e16 },
  ])('are malformed if a claim has the wrong type: %j', async (override) => {
    const payload = JSON.parse(JSON.stringify(claims(override))) as Record<string, unknown>;
    expect(await outcome(signed({ typ: 'JWT' }, payload))).toBe('401 token_malformed');
  });

  it.each([
    [{}, 'ok'],
    [{ typ: 'jwt' }, 'ok'],
    [{ typ: 'at+jwt' }, 'ok'],
    [{ typ: 'application/at+jwt' }, 'ok'],
    [{ typ: 'logout+jwt' }, '401 token_malformed'],
    [{ typ: 7 }, '401 token_malformed'],
    [{ crit: ['b64'], b64: false }, '401 token_malformed'],
  ])('are accepted only with a JWT type: %j', async (header, expected) => {
    expect(await outcome(signed(header, claims()))).toBe(expected);
  });

  it('grant only the listed namespaces and operations', async () => {
    expect(await outcome(mint(claims({ ns: 'agent://demo2' })))).toBe('403 namespace_denied');
    expect(await outcome(mint(claims({ ns: 'agent://de' })))).toBe('403 namespace_denied');
    expect(await outcome(mint(claims({ ns: ['agent://other', 'agent://de*'] })))).toBe('ok');
    expect(await outcome(mint(claims({ ops: ['GET'] })))).toBe('403 operation_denied');
    expect(await outcome(mint(claims({ ops: [] })), { method: 'GET' })).toBe('403 operation_denied');
    const watch = { method: 'GET', path: '/v1/agent%3A%2F%2Fdemo/watch' };
    expect(await outcome(mint(claims({ ops: ['GET'] })), watch)).toBe('403 operation_denied');
    const query = await test.send('POST', '/v1/agent%3A%2F%2Fdemo/query', {
      token: mint(claims({ ops: ['GET'] })),
      json: {},
    });
    expect(query.status).toBe(200);
  });

  it('are valid only in their regions', async () => {
    expect(await outcome(mint(claims({ regions: ['eu-west-1'] })))).toBe('ok');
    const response = await test.send('GET', PATH, { token: mint(claims({ regions: ['us-east-1'] })) });
    expect([response.status, response.json().code]).toEqual([451, 'region_not_allowed']);
    expect(response.json()).toMatchObject({ region: 'eu-west-1', allowed_regions: ['us-east-1'] });
  });

  it('limit the size of the body', async () => {
    const token = mint(claims({ max_bytes: 20 }));
    expect(await outcome(token, { body: '{"body":"12345678"}' })).toBe('ok');
    expect(await outcome(token, { body: '{"body":"1234567890"}' })).toBe('413 payload_too_large');
  });

  it('are checked before the body is read', async () => {
    const response = await test.sendRaw(
      `PUT ${PATH} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 1000000\r\nconnection: close\r\n\r\n{`,
    );
    expect(response).toMatch(/^HTTP\/1\.1 401 [^]*"code":"token_missing"/);
  });

  it('have their own rate limit', async () => {
    const token = mint(claims({ max_qps: 2, jti: 'slow' }));
    const outcomes = [await outcome(token), await outcome(token), await outcome(token)];
    expect(outcomes[0]).toBe('ok');
    const response = await test.send('GET', PATH, { token });
    expect([response.status, response.json().code]).toEqual([429, 'rate_limited']);
    expect(Number(response.headers['retry-after'])).toBeGreaterThanOrEqual(1);
  });

  it('need ADMIN on admin://global for /admin', async () => {
    const admin = { method: 'GET', path: '/admin/manifest' };
    expect(await outcome(undefined, admin)).toBe('401 token_missing');
    expect(await outcome(mint(claims({ ns: '*', ops: ['ADMIN'] })), admin)).toBe('403 namespace_denied');
    expect(await outcome(mint(claims({ ns: 'admin://global', ops: ['GET'] })), admin)).toBe(
      '403 operation_denied',
    );
    expect(await outcome(mint(claims({ ns: 'admin://global', ops: ['ADMIN'] })), admin)).toBe('ok');
    const wrongMethod = { method: 'GET', path: '/admin/snapshot' };
    expect(await outcome(undefined, wrongMethod)).toBe('401 token_missing');
    expect(await outcome(mint(claims({ ns: '*', ops: ['ADMIN'] })), wrongMethod)).toBe(
      '403 namespace_denied',
    );
  });

  it('cannot grant a reserved namespace', async () => {
    const path = '/v1/admin%3A%2F%2Fglobal/objects/x';
    expect(await outcome(mint(claims({ ns: '*' })), { path })).toBe('403 namespace_denied');
  });

  it('are counted by key and result, without labels for unknown keys', async () => {
    await outcome(mint(claims(), { kid: 'surprise' }));
    const { text } = await test.send('GET', '/metrics');
    expect(text).toMatch(/auth_tokens_total\{kid="active",result="ok"\} \d+/);
    expect(text).toMatch(/auth_tokens_total\{kid="next",result="ok"\} \d+/);
    expect(text).toMatch(/auth_tokens_total\{kid="unknown",result="unknown_key"\} \d+/);
    expect(text).not.toContain('surprise');
  });
});

describe('the rate limit of a namespace', () => {
  it('rejects requests over the limit and counts them by namespace', async () => {
    const limited = await startTestServer({ RATE_LIMIT_QPS: '3' });
    const status = async () => (await limited.send('GET', '/v1/busy/objects')).status;
    expect([await status(), await status(), await status()]).toEqual([200, 200, 200]);
    // On a busy machine, requests that are sent one after the other can stay within the limit.
    await until('a refusal', async () =>
      (await Promise.all(Array.from({ length: 16 }, status))).includes(429),
    );
    expect((await limited.send('GET', '/v1/idle/objects')).status).toBe(200);
    const { text } = await limited.send('GET', '/metrics');
    expect(text).toMatch(/rate_limit_exceeded_total\{ns="busy"\} [1-9]/);
  });
});

describe('CAP_ISSUER and CAP_AUDIENCE', () => {
  it('reject tokens with another issuer or audience', async () => {
    const settings = { CAP_KEY_ACTIVE: KEY, CAP_ISSUER: 'https://auth.example', CAP_AUDIENCE: 'state' };
    const strict = await startTestServer(settings);
    const status = async (more: Record<string, unknown>): Promise<number> =>
      (await strict.send('PUT', PATH, { token: mint(claims(more)), json: {} })).status;
    const iss = 'https://auth.example';
    expect(await status({ iss, aud: 'state' })).toBe(200);
    expect(await status({ iss, aud: ['other', 'state'] })).toBe(200);
    for (const more of [{}, { iss }, { aud: 'state' }, { iss, aud: 'other' }, { iss: 'x', aud: 'state' }]) {
      expect([more, await status(more)]).toEqual([more, 401]);
    }
  });
});
