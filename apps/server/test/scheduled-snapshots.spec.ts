import { until } from '../../../tools/launcher/until';
import { startTestServer } from './test-server';

test('the snapshots of a periodic job are limited, and requested ones stay', async () => {
  const api = await startTestServer();
  const take = async (headers = {}): Promise<unknown> =>
    (await api.send('POST', '/admin/snapshot', { headers })).json().snapshot_id;
  const isListed = async (snapshotId: unknown): Promise<boolean> =>
    (await api.send('GET', '/admin/snapshots')).text.includes(String(snapshotId));
  const requested = await take();
  const scheduled: unknown[] = [];
  while (scheduled.length < 8) scheduled.push(await take({ 'snapshot-kind': 'scheduled' }));
  await until('the deletion of the oldest', async () => !(await isListed(scheduled[0])));
  expect([await isListed(requested), await isListed(scheduled[1])]).toEqual([true, true]);
});
