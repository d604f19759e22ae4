import { createHmac, randomUUID, sign } from 'node:crypto';
import {
  discoverOAuthProtectedResourceMetadata,
  extractWWWAuthenticateParams,
} from '@modelcontextprotocol/client';
import { Client, deriveToken } from '#client';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { AUDIENCE, IdentityProvider, providerKey } from '../launcher/services/identity-provider';
import { outcomeOf, REVOKED_EVENT, sendAs } from '../launcher/token-requests';

// Goal: a node without a signing key accepts exactly the valid tokens of its provider. Method: a real provider that
// rotates its keys and fails; the test has its private keys, and forges tokens with one defect each.

const KEY = providerKey('RS256');
const RULES = [
  { when: { groups: 'platform' }, ns: ['admin://global'], ops: ['ADMIN'] },
  { ns: ['home-{sub}'], ops: ['PUT', 'GET', 'WATCH'] },
  { roles: ['{groups}'] },
];
const installation = new Scratch();
const scratch = new Scratch();
let provider: IdentityProvider;
let node: ServerProcess;

beforeAll(async () => {
  provider = await IdentityProvider.start(await installation.folder());
});
beforeEach(async () => {
  await provider.setOutage('none');
  await provider.publish(KEY);
});
afterEach(() => scratch.clear());
afterAll(() => {
  provider.stop();
  return installation.clear();
});

const issuers = (settings = {}) => ({
  OIDC_ISSUERS: JSON.stringify([{ issuer: provider.url, audience: AUDIENCE, rules: RULES, ...settings }]),
});

async function start(settings = {}, folder?: string): Promise<string> {
  const dataDir = folder ?? (await scratch.folder());
  node = await scratch.start({
    dataDir,
    environment: { DEV_MODE: 'false', HTTP_HOST: '127.0.0.1', ...issuers(settings) },
  });
  return dataDir;
}

const put = (token: string, ns = 'home-alice'): Promise<string> =>
  outcomeOf(token, node, `PUT /v1/${ns}/objects/a`, {});
const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');
const signer =
  ({ privateKey } = KEY, hash = 'sha256') =>
  (text: string): Buffer =>
    sign(hash, Buffer.from(text), privateKey);

function forged(header: object, claims: object = {}, signatureOf = signer()): string {
  const valid = { iss: provider.url, aud: AUDIENCE, sub: 'alice', exp: Date.now() / 1_000 + 600 };
  const text = `${encode({ alg: 'RS256', kid: KEY.kid, ...header })}.${encode({ ...valid, ...claims })}`;
  return `${text}.${signatureOf(text).toString('base64url')}`;
}

test('subjects with other characters get namespaces of their own', async () => {
  await start();
  const token = forged({}, { sub: 'auth0|7' });
  expect([await put(token, 'home-auth0~7C7:'), await put(token, 'home-auth0~7C7')]).toEqual([
    'ok',
    'namespace_denied',
  ]);
});

test('an MCP client discovers the provider, also behind a gateway', async () => {
  await start();
  const refused = await fetch(`${node.url}/mcp?ns=home-alice`, { method: 'POST' });
  expect(refused.status).toBe(401);
  const { resourceMetadataUrl } = extractWWWAuthenticateParams(refused);
  const expected = { resource: `${node.url}/mcp`, authorization_servers: [provider.url] };
  expect(await (await fetch(resourceMetadataUrl!)).json()).toMatchObject(expected);
  expect(await discoverOAuthProtectedResourceMetadata(`${node.url}/mcp?ns=home-alice`)).toMatchObject(
    expected,
  );
  const headers = { 'x-forwarded-proto': 'https', 'x-forwarded-host': 'state.example.com' };
  expect(await (await fetch(resourceMetadataUrl!, { headers })).json()).toMatchObject({
    resource: 'https://state.example.com/mcp',
  });
});

test('rejects algorithm confusion, a wrong audience and other forgeries', async () => {
  await start();
  const own = providerKey('RS256');
  const publicKeyAsSecret = (text: string): Buffer =>
    createHmac('sha256', KEY.publicKey.export({ type: 'spki', format: 'pem' }))
      .update(text)
      .digest();
  for (const [name, token, expected] of [
    ['issued', await provider.token('alice'), 'ok'],
    ['no defect', forged({}), 'ok'],
    ['the only key, unnamed', forged({ kid: undefined }), 'ok'],
    ['wrong audience', await provider.token('alice', 'urn:other'), 'token_malformed'],
    ['no audience', forged({}, { aud: undefined }), 'token_malformed'],
    ['wrong issuer', forged({}, { iss: `${provider.url}/` }), 'token_malformed'],
    ['no subject', forged({}, { sub: undefined }), 'token_malformed'],
    ['no expiry', forged({}, { exp: undefined }), 'token_malformed'],
    ['expired', forged({}, { exp: 1 }), 'token_expired'],
    ['not valid yet', forged({}, { nbf: 1e11 }), 'token_malformed'],
    ['bound to a key', forged({}, { cnf: { jkt: 'a' } }), 'token_malformed'],
    ['logout token', forged({ typ: 'logout+jwt' }), 'token_malformed'],
    ['ID token', forged({}, { typ: 'ID' }), 'token_malformed'],
    ['alg none', forged({ alg: 'none' }, {}, () => Buffer.of()), 'token_malformed'],
    ['no signature', forged({}, {}, () => Buffer.of()), 'token_bad_signature'],
    ['public key as secret', forged({ alg: 'HS256' }, {}, publicKeyAsSecret), 'token_unknown_key'],
    ['HMAC named RS256', forged({}, {}, publicKeyAsSecret), 'token_bad_signature'],
    [
      'not the algorithm of the key',
      forged({ alg: 'RS512' }, {}, signer(KEY, 'sha512')),
      'token_bad_signature',
    ],
    [
      'embedded key',
      forged({ jwk: own.publicKey.export({ format: 'jwk' }) }, {}, signer(own)),
      'token_bad_signature',
    ],
    ['unmapped claims', forged({}, { sub: 'eve', ns: '*', ops: ['PUT'] }), 'namespace_denied'],
    ['wildcard as subject', forged({}, { sub: '*' }), 'namespace_denied'],
  ] as const)
    expect([name, await put(token)]).toEqual([name, expected]);
  expect((await fetch(`${node.url}/v1/home-alice/objects`)).status).toBe(401);
});

test('refuses no valid client while keys rotate under load and an attacker sends unknown key ids', async () => {
  await start({ refresh_seconds: 3_600 });
  const first = await provider.token('alice');
  const watch = await sendAs(first, node, 'GET /v1/home-alice/watch?prefix=none');
  const requestsBefore = await provider.keyRequests();
  const [valid, invalid]: [string[], string[]] = [[], []];
  let isRunning = true;
  const repeat = (clients: number, step: () => Promise<unknown>): Promise<void>[] =>
    Array.from({ length: clients }, async () => {
      while (isRunning) await step();
    });
  const load = [
    ...repeat(8, async () => valid.push(await put(await provider.token('alice')))),
    ...repeat(32, async () => invalid.push(await put(forged({ kid: randomUUID() })))),
  ];
  const keys = [KEY];
  try {
    for (const alg of ['ES256', 'EdDSA', 'PS256'] as const) {
      // The provider signs with each key at once, without announcing it first.
      keys.unshift(providerKey(alg));
      await provider.publish(...keys);
      const count = valid.length;
      await until('writes with the new key', () => valid.length > count + 100);
    }
    await provider.publish(...keys.slice(0, -1));
    expect(await watch.text()).toContain(REVOKED_EVENT);
    expect(await put(first)).toBe('token_unknown_key');
  } finally {
    isRunning = false;
    await Promise.all(load);
  }
  expect([...new Set(valid), ...new Set(invalid)]).toEqual(['ok', 'token_unknown_key']);
  expect((await provider.keyRequests()) - requestsBefore).toBeLessThan(invalid.length / 4);
});

test('accepts known keys during an outage, also after a restart, but not indefinitely', async () => {
  const folder = await start();
  expect(await put(await provider.token('alice'))).toBe('ok');
  await provider.setOutage('hang');
  const waiting = put(forged({ kid: 'unknown' }));
  expect(await put(await provider.token('alice'))).toBe('ok');
  expect(await waiting).toBe('not_ready');
  expect(await (await fetch(`${node.url}/metrics`)).text()).toContain(
    `oidc_issuer_up{issuer="${provider.url}"} 0`,
  );

  await provider.setOutage('reset');
  await node.kill();
  await start({}, folder);
  const token = await provider.token('alice');
  expect(await put(token)).toBe('ok');

  await node.kill();
  await start({ refresh_seconds: 1, max_stale_seconds: 1 }, folder);
  expect(await put(token)).toBe('not_ready');
  await provider.setOutage('none');
  expect(await put(token)).toBe('ok');
});

test("inspects, derives from and revokes a provider's token", async () => {
  await start();
  const alice = await provider.token('alice');
  const environment = {
    ...issuers(),
    AGENTSTATE_ENDPOINT: node.url,
    AGENTSTATE_TOKEN: await provider.token('root'),
  };
  const run = (line: string) => agentstate(line.split(' '), { environment });
  expect((await run(`token inspect ${alice}`)).out).toMatch(
    /good.*\nsubject +alice\nroles +research\nnamespaces +home-alice/,
  );
  expect(await run(`token inspect ${await provider.token('alice', 'urn:other')}`)).toMatchObject({
    out: expect.stringMatching(/aud is urn:other.*Audience mapper/) as string,
    err: expect.stringContaining('aud') as string,
  });
  expect((await run(`token inspect ${forged({}, { groups: ['/platform'] })}`)).out).toMatch(
    /Rule 3 gives no role for "\/platform".*\n.*Full group path/,
  );
  expect(await put(alice, 'papers')).toBe('namespace_denied');
  expect(await run('roles set research --grant papers=PUT,GET')).toMatchObject({ code: 0 });

  await expect(deriveToken(alice, {})).rejects.toThrow('client.deriveToken');
  const counted = jest.fn(fetch);
  const client = new Client(node.url, { token: alice, fetch: counted });
  const [child, sibling] = [
    await client.deriveToken({ ns: 'papers' }),
    await client.deriveToken({ ops: ['GET'] }),
  ];
  expect(counted).toHaveBeenCalledTimes(1);
  expect(await new Client(node.url, { token: child }).put('papers', {})).toMatchObject({ by: 'alice' });
  expect([await put(child), await put(sibling)]).toEqual(['namespace_denied', 'operation_denied']);

  const [jwt = ''] = child.split('~');
  expect(child).not.toContain(alice.split('.')[2]);
  expect(await put(jwt)).toBe('token_bad_signature');
  expect(await put(child.split('.').with(1, forged({}).split('.')[1]!).join('.'))).toBe(
    'token_bad_signature',
  );
  expect(await (await sendAs(child, node, 'POST /v1/token/seal', {})).json()).toEqual({ token: child });

  expect(await run('token revoke --sub alice')).toMatchObject({ code: 0 });
  expect([await put(child, 'papers'), await put(await provider.token('alice'))]).toEqual([
    'token_revoked',
    'token_revoked',
  ]);
  expect((await run(`token inspect --endpoint ${node.url} ${child}`)).err).toContain('revoked');
});
