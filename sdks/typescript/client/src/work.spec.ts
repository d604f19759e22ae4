import { ScriptedServer } from '../testing/scripted-server.js';
import { Client, PermissionDeniedError } from './index.js';

/** Goal: retries use the server's clock. Method: a scripted server whose clock is years behind. */
test('a failed task is due after the retry delay, by the clock of the server', async () => {
  const server = await ScriptedServer.start();
  const ts = '2001-01-01T00:00:00.000Z';
  const lease = { key: 'a', owner: 'w', token: 7, expires_at: '2099-01-01T00:00:00Z' };
  const script = await server.play({
    steps: [
      { answer: { json: [{ object: { id: 'a', attempts: 3, ts }, lease }] } },
      { answer: { json: [] } },
      {},
      { answer: { status: 204 } },
      { answer: { status: 403, code: 'operation_denied' } },
    ],
  });
  const startMs = performance.now();
  const work = new Client({ endpoints: script.urls, token: null }).work(
    'n',
    () => Promise.reject(new Error()),
    {
      retryDelayMs: 60_000,
      onError: () => undefined,
    },
  );
  await expect(work).rejects.toThrow(PermissionDeniedError);
  const { not_before: due, ...rest } = JSON.parse((await script.close()).requests[2]?.body ?? '') as {
    readonly not_before: string;
  };
  await server.stop();
  const delayMs = Date.parse(due) - Date.parse(ts);
  // The third attempt doubles the delay twice. Half of it is random.
  expect(delayMs).toBeGreaterThanOrEqual(120_000);
  expect(delayMs).toBeLessThanOrEqual(240_000 + performance.now() - startMs);
  expect(rest).toEqual({});
});
