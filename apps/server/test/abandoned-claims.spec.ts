import { request } from 'node:http';
import { until } from '../../../tools/launcher/until';
import { ClaimsService } from '../src/api/claims/claims.service';
import { startTestServer } from './test-server';

/**
 * Goal: a node releases the lease of an abandoned claim, unless a retry may have returned it. Method: the first attempt is
 * delayed before or after its commit, and its client disconnects.
 */
test.each([
  ['is released at once', 'after', 0, false, 409],
  ['stays if the claim is a replay', 'before', 0, true, 200],
  ['stays after a pause of the node', 'after', 300_000, true, 200],
])('the lease of an abandoned claim %s', async (_, delayed, pauseMs, isRetried, status) => {
  const server = await startTestServer();
  await server.send('PUT', '/v1/tasks/objects/a', { json: { body: 1 } });
  const json = { owner: 'w', ttl: 600 };
  const headers = { 'content-type': 'application/json', 'idempotency-key': 'k' };
  let resume: (() => void) | undefined;
  let signal!: AbortSignal;
  const claim = server.engine.claim.bind(server.engine);
  const delay = () => new Promise<void>((resolve) => (resume = resolve));
  jest.spyOn(server.engine, 'claim').mockImplementationOnce(async (...args) => {
    signal = args[1].signal;
    if (delayed === 'before') await delay();
    const outcome = await claim(args[0], { ...args[1], signal: new AbortController().signal });
    if (delayed === 'after') await delay();
    return outcome;
  });
  // The pause is a step of the time that the service reads, so a slow machine doesn't cause one.
  const nowMs = Date.now() + pauseMs;
  jest.spyOn(server.engine.time, 'nowMs').mockReturnValue(nowMs);
  const handled = jest.spyOn(ClaimsService.prototype, 'claim');
  const options = { host: '127.0.0.1', port: server.server.httpPort, path: '/v1/tasks/claim', headers };
  const first = request({ ...options, method: 'POST', agent: false }).on('error', () => undefined);
  first.end(JSON.stringify(json));
  await until('the delay', () => resume !== undefined);
  first.destroy();
  await until('the disconnect', () => signal.aborted);
  const retry = () => server.send('POST', '/v1/tasks/claim', { json, headers });
  if (isRetried) await retry();
  resume!();
  await handled.mock.results[0]!.value;
  const [{ lease }] = (await retry()).json<[{ lease: { key: string; token: number } }]>();
  const renewal = { ...json, key: lease.key, token: lease.token };
  expect((await server.send('POST', '/v1/tasks/lease/renew', { json: renewal })).status).toBe(status);
  jest.restoreAllMocks();
});
