/** Goal: the receipt of a removal has the counts of its data, and says until when backups have it. Method: a real server. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { until } from '../../../tools/launcher/until';
import { startTestServer, type TestServer } from './test-server';

interface Removal {
  readonly state: string;
  readonly objects: number;
  readonly found_nothing?: true;
  readonly receipt: {
    readonly completed_at: string;
    readonly backups_expire_at: string;
    readonly forks: string[];
  };
}

const DAY_MS = 86_400_000;
const backups = mkdtempSync(path.join(tmpdir(), 'removals-'));
jest.setTimeout(60_000);

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ BACKUP_TARGETS: `local=${backups}`, BACKUP_RETENTION_SECONDS: '86400' });
});
afterAll(() => rmSync(backups, { recursive: true, force: true, maxRetries: 5 }));

async function remove(ns: string): Promise<{ readonly started: Removal; readonly done: Removal }> {
  const send = async (method: 'GET' | 'POST') =>
    (await test.send(method, `/admin/namespaces/${ns}/removal`)).json<Removal>();
  const started = await send('POST');
  await until('the receipt', async () => (await send('GET')).state === 'done');
  return { started, done: await send('GET') };
}

it('shows that a name had no data and no settings', async () => {
  const nothing = { found_nothing: true };
  expect(await remove('misspelt')).toMatchObject({ started: nothing, done: nothing });
  await test.send('PUT', '/admin/namespaces/configured', { json: { quota: { objects: 1 } } });
  expect((await remove('configured')).done.found_nothing).toBeUndefined();
});

it('keeps the findings of a removal that is repeated', async () => {
  await test.send('PUT', '/v1/tenant/objects/a', { json: { body: 1 } });
  await test.send('POST', '/v1/tenant/fork', { json: { to: 'copy' } });
  expect((await remove('tenant')).started.found_nothing).toBeUndefined();
  const { started, done } = await remove('tenant');
  expect(done).toMatchObject({ objects: 1, receipt: { forks: ['copy'] } });
  expect([started.found_nothing, done.found_nothing]).toEqual([true, undefined]);
});

it('states when the backups lose the data', async () => {
  const { receipt } = (await remove('backed-up')).done;
  expect(Date.parse(receipt.backups_expire_at) - Date.parse(receipt.completed_at)).toBe(3 * DAY_MS);
});
