import { CertificateError, Client } from '../index.js';

// Goal: a client without a server warns once and keeps retrying; only a certificate error ends a call at once.
// Method: a `fetch` that fails as Node's does, and a simulated clock.

beforeEach(() => jest.useFakeTimers());
afterEach(() => jest.useRealTimers());

const failure = (code: string) => () => Promise.reject(new TypeError('fetch failed', { cause: { code } }));
const stored = () => Promise.resolve(Response.json({ id: 'a', commit_seq: 1 }));

test.each([
  ['no response from http://node (ECONNREFUSED)', failure('ECONNREFUSED')],
  ['the gateway http://node reaches no node (502)', () => Promise.resolve(new Response('', { status: 502 }))],
])('warns after a second, once for each outage: %s', async (problem, down) => {
  const warnings: string[] = [];
  let respond: () => Promise<Response>;
  const client = new Client('http://node', { fetch: () => respond(), warn: (text) => warnings.push(text) });
  for (const outage of [1, 2]) {
    respond = down;
    const calls = Promise.all([client.get('n', 'a'), client.get('n', 'a')]);
    await jest.advanceTimersByTimeAsync(990);
    expect(warnings).toHaveLength(outage - 1);
    await jest.advanceTimersByTimeAsync(20);
    expect(warnings).toHaveLength(outage);
    await jest.advanceTimersByTimeAsync(10_000);
    respond = stored;
    await jest.advanceTimersByTimeAsync(4_000);
    expect(await calls).toHaveLength(2);
    expect(warnings).toHaveLength(outage);
  }
  for (const text of [problem, 'npm start', 'agentstate serve']) expect(warnings[0]).toContain(text);
});

test.each([
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'NODE_EXTRA_CA_CERTS'],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'NODE_EXTRA_CA_CERTS'],
  ['CERT_HAS_EXPIRED', 'renew'],
  ['ERR_TLS_CERT_ALTNAME_INVALID', 'host name'],
  ['ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED', 'client certificate'],
])('%s ends a call after one attempt at each endpoint', async (code, advice) => {
  const fetch = jest.fn(failure(code));
  const call = new Client(['https://a', 'https://b'], { fetch }).get('n', 'a');
  await expect(call).rejects.toThrow(CertificateError);
  await expect(call).rejects.toThrow(advice);
  expect(fetch).toHaveBeenCalledTimes(2);
});

test('an endpoint with a valid certificate replaces one without', async () => {
  const fetch = (url: unknown) =>
    String(url).startsWith('https://a') ? failure('CERT_HAS_EXPIRED')() : stored();
  expect(await new Client(['https://a', 'https://b'], { fetch }).get('n', 'a')).toMatchObject({ id: 'a' });
});
