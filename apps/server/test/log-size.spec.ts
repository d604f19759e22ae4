import { join } from 'node:path';
import { until } from '../../../tools/launcher/until';
import { diskMib } from '../../../tools/launcher/usage';
import { startTestServer, testEnvironment } from './test-server';

test('a lower WAL_RETENTION_BYTES makes the log smaller', async () => {
  const { DATA_DIR } = testEnvironment();
  const api = await startTestServer({ DATA_DIR, WAL_RETENTION_BYTES: '4MiB' });
  const json = { body: 'x'.repeat(500_000) };
  for (let at = 0; at < 40; at++)
    expect((await api.send('PUT', '/v1/a/objects/x', { json })).status).toBe(200);
  await until('the log to be trimmed', async () => (await diskMib(join(DATA_DIR, 'wal'))) < 12);
});
