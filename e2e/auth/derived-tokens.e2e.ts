import { createHmac, randomBytes } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import { Client, ConfigurationError, deriveToken, mintToken, type TokenLimits } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { outcomeOf, sendAs } from '../launcher/token-requests';

// Goal: the holder of a derived token gains nothing of its parent. Method: attack tokens of the SDK at a real node.

const key = randomBytes(32);
const scratch = new Scratch();
let node: ServerProcess;
beforeAll(async () => {
  node = await scratch.start({
    dataDir: await scratch.folder(),
    environment: { CAP_KEY_ACTIVE: key.toString('base64') },
  });
});
afterAll(() => scratch.clear());

const mint = (claims = {}): string =>
  createSigner({ key, kid: 'active' })({
    ns: '*',
    ops: ['PUT', 'GET', 'ADMIN'],
    sub: 'planner',
    exp: 1e11,
    ...claims,
  });
const put = (token: string, ns = 'a'): Promise<string> =>
  outcomeOf(token, node, `PUT /v1/${ns}/objects/a`, {});
const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');

/** Appends any restriction, with a correct proof. */
function extended(token: string, restriction: object): string {
  const parts = token.split('~');
  const proof = createHmac('sha256', parts.pop()!).update(encode(restriction)).digest('base64url');
  return [...parts, encode(restriction), proof].join('~');
}

test('further restrictions only narrow a token', async () => {
  const child = await new Client('http://unreachable.invalid', { token: mint() }).deriveToken({
    ns: 'a*',
    ops: ['PUT'],
    ttlSeconds: 600,
  });
  const wider = await deriveToken(child, { ns: '*', ops: ['PUT', 'GET'], ttlSeconds: 1e6 });
  expect([await put(wider), await put(wider, 'b')]).toEqual(['ok', 'namespace_denied']);
  expect(await outcomeOf(wider, node, 'GET /v1/a/objects')).toBe('operation_denied');
  const { expires_at: end } = (await (await sendAs(wider, node, 'GET /v1/token')).json()) as {
    expires_at: string;
  };
  expect(Date.parse(end)).toBeLessThanOrEqual(Date.now() + 601_000);
  expect(await put(extended(child, { exp: 1 }))).toBe('token_expired');
  expect(await put(await deriveToken(mint({ exp: 1 }), { ttlSeconds: 600 }))).toBe('token_expired');
  expect(await put(await deriveToken(child, { regions: ['far'] }))).toBe('region_not_allowed');
  expect(await put(await deriveToken(child, { ns: [] }))).toBe('namespace_denied');
  expect(await outcomeOf(await deriveToken(mint(), { ns: 'admin://global' }), node, 'GET /admin/roles')).toBe(
    'namespace_denied',
  );
  await expect(deriveToken(child, { namespaces: ['a'] } as TokenLimits)).rejects.toThrow('not a limit');
});

test('no part can be removed, reordered or replaced', async () => {
  const parent = mint();
  const child = await deriveToken(await deriveToken(parent, { ops: ['PUT'] }), { ns: 'a' });
  expect(await put(child)).toBe('ok');
  expect(child).not.toContain(parent.split('.')[2]);
  const [jwt, first, second, proof] = child.split('~');
  const otherClaims = mint({ sub: 'root' }).replace(/[^.]+$/, '');
  for (const parts of [
    [jwt],
    [`${jwt}${proof}`],
    [jwt, proof],
    [jwt, first, proof],
    [jwt, second, first, proof],
    [jwt, first, encode({}), proof],
    [jwt, first, ''],
    [otherClaims, first, second, proof],
  ])
    expect(await put(parts.join('~'))).toMatch(/^token_(bad_signature|malformed)$/);
  expect(await put(Array<object>(7).fill({}).reduce(extended, child))).toBe('token_malformed');
});

test('it has the author and the rate limit of its parent', async () => {
  const child = await deriveToken(mint(), {});
  expect(await new Client(node.url, { token: child, actor: 'root' }).put('a', {})).toMatchObject({
    by: 'planner',
  });
  for (const claims of [{ sub: 'root' }, { jti: 'new' }, { roles: ['admin'] }, { max_qps: 1e6 }])
    expect(await put(extended(child, claims))).toBe('token_malformed');
  const limited = mint({ max_qps: 0.001 });
  expect([await put(limited), await put(await deriveToken(limited, {}))]).toEqual(['ok', 'rate_limited']);
});

test('revoking it revokes its children, but not its parent or its siblings', async () => {
  const parent = mint({ ns: ['a', 'admin://global'] });
  const [child, sibling] = [await deriveToken(parent, {}), await deriveToken(parent, {})];
  const { id } = (await (await sendAs(child, node, 'GET /v1/token')).json()) as { id: string };
  expect(await outcomeOf(parent, node, `PUT /admin/revocations/jti/${id}`, {})).toBe('ok');
  const tokens = [child, await deriveToken(child, {}), parent, sibling];
  expect(await Promise.all(tokens.map((token) => put(token)))).toEqual([
    'token_revoked',
    'token_revoked',
    'ok',
    'ok',
  ]);
});

test('a token that the SDK mints has its claims', async () => {
  const claims = { ns: 'a', ops: ['PUT'] } as const;
  const secret = `${key.toString('base64url')}\n`;
  const token = await mintToken(secret, claims);
  expect([await put(token), await put(token, 'b')]).toEqual(['ok', 'namespace_denied']);
  expect(await put(await mintToken(secret, { maxBytes: 1, ...claims }))).toBe('payload_too_large');
  await expect(mintToken('c2hvcnQ=', claims)).rejects.toThrow(ConfigurationError);
  for (const mistake of [{ ns: '' }, { region: 'eu' }, { ttlSeconds: 0 }])
    await expect(mintToken(secret, { ...claims, ...mistake })).rejects.toThrow(ConfigurationError);
});
