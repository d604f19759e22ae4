import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { IssuerKeys } from './oidc/issuer-keys';
import { parseIssuers } from './oidc/issuers';
import { Pending, TokenVerifier } from './token-verifier';

// Goal: tokens without a key id work, and forged ones cause no signature checks that the failure limit can't count.
// Method: a provider with one key. A request that waits is not counted, so it must not have cost a check.

const newKey = () => generateKeyPairSync('ed25519');
const encode = (part: object): string => Buffer.from(JSON.stringify(part)).toString('base64url');

let published = newKey();
const provider = createServer((_, response) =>
  response.end(JSON.stringify({ keys: [published.publicKey.export({ format: 'jwk' })] })),
);
let url: string;
let keys: IssuerKeys;
let verifier: TokenVerifier;

beforeAll(async () => {
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
});
beforeEach(async () => {
  const [issuer] = parseIssuers(
    JSON.stringify([{ issuer: url, jwks_uri: url, audience: 'a', rules: [{ roles: ['r'] }] }]),
  );
  keys = new IssuerKeys(issuer!, { fetched: () => undefined });
  verifier = new TokenVerifier([], () => undefined, { issuers: [keys] });
  await keys.refresh();
});
afterAll(() => once(provider.close(), 'close'));

function tokenOf(privateKey: KeyObject): string {
  const signed = `${encode({ alg: 'EdDSA' })}.${encode({ iss: url, aud: 'a', sub: 'ann', exp: 1 })}`;
  return `${signed}.${sign(null, Buffer.from(signed), privateKey).toString('base64url')}`;
}

test('checks one forged signature before the next fetch, however many requests wait', async () => {
  const checks = jest.spyOn(keys.current[0]!, 'hasSigned');
  const forged = tokenOf(newKey().privateKey);
  for (let request = 0; request < 100; request++)
    expect(() => verifier.verify(forged, 0, true)).toThrow(Pending);
  expect(checks).toHaveBeenCalledTimes(1);
  await keys.refresh();
  expect(() => verifier.verify(forged, 0)).toThrow('signature does not match');
});

test('accepts the current key at once, and a new key after the next fetch', async () => {
  expect(verifier.verify(tokenOf(published.privateKey), 0, true).subject).toBe('ann');
  published = newKey();
  const token = tokenOf(published.privateKey);
  expect(() => verifier.verify(token, 0, true)).toThrow(Pending);
  await keys.refresh();
  expect(verifier.verify(token, 0).subject).toBe('ann');
});
