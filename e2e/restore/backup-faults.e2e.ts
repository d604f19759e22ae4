import { once } from 'node:events';
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { Scratch } from '../../tools/launcher/scratch';
import { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { atMoment, backedUp, erase, moment, restorableRanges, restored } from '../launcher/restores/backups';
import { Client } from '../launcher/client';
import { place } from '../launcher/namespace-admin';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { admin, takeSnapshot } from '../launcher/restores/snapshots';

const segmentsIn = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((key) => /\/log\/[\d-]+$/.test(key))
    .map((key) => path.join(folder, key))
    .sort();

/** Goal: backups keep their promises on a quiet cluster and with a failing target, and report their limits. */
describe('a backup', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  async function start(settings: Record<string, string> = {}) {
    const [folder, dataDir] = [await scratch.folder(), await scratch.folder()];
    const environment = { BACKUP_INTERVAL: '1', BACKUP_TARGETS: `local=${folder}`, ...settings };
    const server = await scratch.start({ dataDir, environment });
    return { folder, dataDir, environment, server, url: server.url, client: new Client(server.url, 'bank') };
  }
  const bodiesAt = async (from: string, timeMs: number): Promise<readonly unknown[]> =>
    (await restored(await scratch.folder(), ...atMoment(from, timeMs))).map(({ body }) => body);

  test('of an idle cluster drops erased data after the retention', async () => {
    const { folder, server, url, client } = await start({
      BACKUP_RETENTION_SECONDS: '2',
      SNAPSHOT_INTERVAL: '0',
    });
    const secret = newCanary();
    await backedUp([url]);
    await client.put('ada', { body: secret });
    await client.put('bob', { body: 'stays' });
    const inLog = (): boolean =>
      segmentsIn(folder).some((file) => gunzipSync(readFileSync(file)).includes(secret));
    await erase(url, 'bank', 'ada');
    await until('the pruning', async () => {
      // Objects disappear during the search.
      const search = async () => !inLog() && (await filesWith(folder, Buffer.from(secret))).length === 0;
      return search().catch(() => false);
    });
    await backedUp([url]);
    await server.kill();
    expect(await restored(await scratch.folder(), '--from', folder)).toMatchObject([{ body: 'stays' }]);
  });

  test('with a gap keeps the moments before it, and neither lists nor restores those in it', async () => {
    const { folder, server, url, client } = await start();
    await backedUp([url]);
    await client.put('a', { body: 'verified' });
    const verifiedMs = await moment();
    await backedUp([url]);
    await rename(folder, `${folder}-away`);
    await client.put('a', { body: 'never uploaded' });
    const lostMs = await moment();
    await admin(url, 'POST', `trim-wal?force=true&snapshot_id=${(await takeSnapshot(url)).snapshot_id}`);
    await rename(`${folder}-away`, folder);
    await client.put('a', { body: 'after the gap' });
    const laterMs = await moment();
    await backedUp([url]);
    await server.kill();
    expect(server.output).toContain('"alarm":"backup_gap"');

    const isListed = (ranges: Awaited<ReturnType<typeof restorableRanges>>) => (timeMs: number) =>
      ranges.some(({ fromMs, untilMs }) => fromMs <= timeMs && timeMs <= untilMs);
    expect([verifiedMs, lostMs, laterMs].map(isListed(await restorableRanges(folder)))).toEqual([
      true,
      false,
      true,
    ]);
    expect([await bodiesAt(folder, verifiedMs), await bodiesAt(folder, laterMs)]).toEqual([
      ['verified'],
      ['after the gap'],
    ]);
    await expect(bodiesAt(folder, lostMs)).rejects.toThrow('the backup lacks the moments between');

    const corrupt = segmentsIn(folder).at(-1) ?? '';
    writeFileSync(corrupt, 'corrupt');
    const { code, out, err } = await agentstate(['backup', 'list', '--from', folder, '--verify', '--json']);
    expect(code).toBe(1);
    expect(err).toContain(path.relative(folder, corrupt));
    const { ranges } = JSON.parse(out) as { ranges: { until: string }[] };
    expect(Math.max(...ranges.map((range) => Date.parse(range.until)))).toBeLessThan(laterMs);
  });

  test.each(['its limit', 'an operator'])(
    'gets the entries that %s trims between two uploads',
    async (cause) => {
      const { folder, url, client } = await start({
        BACKUP_INTERVAL: '3600',
        WAL_SEGMENT_BYTES: '1MiB',
        WAL_RETENTION_BYTES: cause === 'its limit' ? '3MiB' : '1GiB',
      });
      const first = newCanary();
      await client.put('a', { body: first });
      for (let at = 0; at < 10; at++) await client.put('a', { body: 'x'.repeat(500_000) });
      if (cause === 'an operator')
        await admin(url, 'POST', `trim-wal?snapshot_id=${(await takeSnapshot(url)).snapshot_id}`);
      await until('the upload', () =>
        segmentsIn(folder).some((file) => gunzipSync(readFileSync(file)).includes(first)),
      );
    },
  );

  test('has the first moments of a new group, also if a snapshot precedes its first upload', async () => {
    const { folder, server, url, client } = await start();
    await backedUp([url]);
    await rename(folder, `${folder}-away`);
    const { group_id } = await place({ name: 'node-1', url }, 'pinned', { regions: ['local'] });
    await client.put('a', { body: 'bank' });
    await new Client(url, 'pinned').put('a', { body: 'pinned' });
    const earlyMs = await moment();
    await takeSnapshot(url);
    await rename(`${folder}-away`, folder);
    await backedUp([url], [0, 1, group_id]);
    await server.kill();
    expect(await bodiesAt(folder, earlyMs)).toEqual(['bank', 'pinned']);
  });

  test('gets the last entries of a shard that is removed while the target fails', async () => {
    const { folder, dataDir, environment, server, url } = await start({ SHARDS: '2', RAFT_GROUPS: '2' });
    const putAll = (body: string) =>
      Promise.all(['bank', 'shop', 'chat', 'mail'].map((ns) => new Client(url, ns).put('a', { body })));
    await putAll('uploaded');
    await backedUp([url], [0, 1, 2]);
    await rename(folder, `${folder}-away`);
    await putAll('waiting');
    const waitingMs = await moment();
    await server.stop();

    const smaller = scratch.keep(
      ServerProcess.spawn({ dataDir, environment: { ...environment, SHARDS: '1' } }),
    );
    await until('the removal of the second shard', () =>
      /unknown_member|removed a shard/.test(smaller.output),
    );
    await rename(`${folder}-away`, folder);
    await smaller.started();
    await backedUp([smaller.url], [0, 1, 2]);
    await smaller.kill();
    expect(await bodiesAt(folder, waitingMs)).toEqual(Array(4).fill('waiting'));
  });

  test('counts and logs a download that stalls after its headers, and tries again', async () => {
    const s3 = createServer((request, response) => {
      const isDownload = request.method === 'GET' && request.url?.includes('GetObject') === true;
      request.resume().on('end', () => {
        if (isDownload) response.writeHead(200, { 'content-length': 100 }).write('x');
        else
          response
            .writeHead(200, { 'x-amz-version-id': '1' })
            .end(request.method === 'GET' ? '<ListBucketResult/>' : '');
      });
    });
    await once(s3.listen(0, '127.0.0.1'), 'listening');
    try {
      const { server, url } = await start({
        ...{ BACKUP_TARGETS: 'local=s3://bucket', BACKUP_TIMEOUT: '1', AWS_EC2_METADATA_DISABLED: 'true' },
        ...{ AWS_ACCESS_KEY_ID: 'test', AWS_SECRET_ACCESS_KEY: 'test-secret' },
        AWS_ENDPOINT_URL: `http://127.0.0.1:${(s3.address() as AddressInfo).port}`,
      });
      await until('three failures', async () => {
        const metrics = await (await fetch(`${url}/metrics`)).text();
        return Number(/^backup_failures_total (\d+)/m.exec(metrics)?.[1]) >= 3;
      });
      expect(server.output).toMatch(/the download of \S+ took longer than 1 s/);
      expect(server.output.match(/"alarm":"backup_bucket_versioned"/g)).toHaveLength(1);
    } finally {
      s3.close().closeAllConnections();
    }
  });

  /** The releases of the data formats 2 and 7 wrote three values, each at least 100 ms after the moment of the one before. */
  test.each([1, 2])('of version %i is listed and restored', async (version) => {
    const fixture = path.join(__dirname, `../fixtures/backup-v${version}`);
    const moments = JSON.parse(readFileSync(path.join(fixture, 'moments.json'), 'utf8')) as number[];
    expect(await restorableRanges(fixture)).toHaveLength(1);
    for (const [value, timeMs] of moments.entries()) expect(await bodiesAt(fixture, timeMs)).toEqual([value]);
    expect(await restored(await scratch.folder(), '--from', fixture)).toMatchObject([{ body: 2 }]);
  });
});
