import { until } from '../../../tools/launcher/until';
import { startTestServer } from './test-server';

const HOUR = 3_600;

/** Goal: namespaces of one group keep their history for different times. Method: a real server whose clock skips. */
it('changes a retention without a move, and applies it to that namespace alone', async () => {
  const test = await startTestServer({ HISTORY_RETENTION_SECONDS: `${2 * HOUR}` });
  const firstVersions = new Map<string, string>();
  for (const ns of ['few', 'short', 'default', 'long', 'longer-1']) {
    const path = `/v1/${ns}/objects/a`;
    const first = await test.send('PUT', path, { json: { body: 1 } });
    await test.send('PUT', path, { json: { body: 2 } });
    firstVersions.set(ns, `${path}?at_seq=${first.json<{ commit_seq: number }>().commit_seq}`);
  }
  const isKept = async (ns: string): Promise<boolean> =>
    (await test.send('GET', firstVersions.get(ns)!)).status === 200;
  const expectOnlyLoss = async (ns: string): Promise<void> => {
    await until(`the end of the history of ${ns}`, async () => !(await isKept(ns)));
    firstVersions.delete(ns);
    for (const other of firstVersions.keys()) expect([other, await isKept(other)]).toEqual([other, true]);
    expect((await test.send('GET', `/v1/${ns}/objects/a`)).json().body).toBe(2);
  };

  for (const [name, json] of Object.entries({
    few: { history_retention_commits: 1 },
    short: { history_retention_seconds: HOUR },
    long: { history_retention_seconds: 3 * HOUR },
    'longer-*': { history_retention_seconds: 4 * HOUR },
  })) {
    const response = await test.send('PUT', `/admin/namespaces/${name}`, { json });
    expect(response.json()).toMatchObject({ group_id: 1, state: 'active' });
  }
  await expectOnlyLoss('few');
  for (const ns of [...firstVersions.keys()]) {
    await test.advanceClock(HOUR * 1_000);
    await expectOnlyLoss(ns);
  }
}, 60_000);
