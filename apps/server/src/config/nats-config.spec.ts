import { readConfig } from './read-config';

/** Goal: NATS settings are accepted or rejected as a whole, and errors never contain a secret. */
const read = (environment: Record<string, string>) => readConfig({ DEV_MODE: 'true', ...environment }).nats;
const NATS_URL = 'nats://a:4222,nats://b:4222';
const SEED = `SU${'A'.repeat(56)}`;

describe('NATS configuration', () => {
  it('is undefined without NATS_URL', () => expect(read({})).toBeUndefined());

  it.each([
    [{ NATS_URL }, { kind: 'none' }],
    [
      { NATS_URL, NATS_USER: 'u', NATS_PASSWORD: 'p' },
      { kind: 'user', user: 'u', password: 'p' },
    ],
    [
      { NATS_URL, NATS_TOKEN: 't' },
      { kind: 'token', token: 't' },
    ],
    [
      { NATS_URL, NATS_NKEY_SEED: SEED },
      { kind: 'nkey', seed: SEED },
    ],
    [{ NATS_URL: 'nats://u:p%40@a:4222,nats://b:4222' }, { kind: 'user', user: 'u', password: 'p@' }],
  ])('reads the credentials: %#', (environment, credentials) => {
    expect(read(environment)).toEqual({
      urls: ['nats://a:4222', 'nats://b:4222'],
      credentials,
      tls: undefined,
    });
  });

  it.each([
    [{ NATS_URL: 'http://a' }, 'NATS_URL must be'],
    [{ NATS_URL, NATS_USER: 'u' }, 'NATS_PASSWORD is not set'],
    [{ NATS_URL, NATS_TOKEN: 't', NATS_USER: 'u', NATS_PASSWORD: 'p' }, 'Set only one of'],
    [{ NATS_URL, NATS_NKEY_SEED: 'secret' }, 'NATS_NKEY_SEED must be'],
    [{ NATS_URL: 'nats://u:p@a', NATS_TOKEN: 't' }, 'Set only one of them'],
    [{ NATS_TOKEN: 't' }, 'NATS_TOKEN has no effect without NATS_URL'],
    [{ NATS_URL, NATS_TLS_CERT_PATH: '/c' }, 'NATS_TLS_KEY_PATH must be a path'],
    [{ NATS_URL, NATS_CREDS: '/etc/nats/secret.creds' }, 'NATS_CREDS must be the content of a .creds file'],
  ])('rejects %j', (environment, why) => {
    expect(() => read(environment)).toThrow(why);
    expect(() => read(environment)).not.toThrow('secret.');
  });
});
