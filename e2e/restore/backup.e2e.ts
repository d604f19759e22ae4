import { readFileSync, readdirSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped } from '../launcher/agentstate';
import { atMoment, backedUp, moment, restored, verifiedTimes } from '../launcher/restores/backups';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import { CountingWriters } from '../launcher/counting-writers';
import { place } from '../launcher/namespace-admin';
import { INSTALL_TIMEOUT_MS, S3Server, s3Program } from '../launcher/services/s3-server';

const NS = 'agent://demo';
const BUCKET = 'agentstate-backups';
const EACH_SECOND = { BACKUP_INTERVAL: '1' };

const backedUpMs = async (url: string, group: number) => (await verifiedTimes(url)).get(group);

/** Goal: a backup alone brings a cluster back, to any moment. Method: real nodes, a real S3 server, lost disks. */
describe('backups', () => {
  const scratch = new Scratch();
  let s3: S3Server | undefined;
  beforeAll(() => void s3Program(), INSTALL_TIMEOUT_MS);
  afterEach(async () => {
    s3?.stop();
    await scratch.clear();
  });

  test('a cluster that loses every disk under load is restored from a bucket', async () => {
    s3 = await S3Server.start(await scratch.folder(), BUCKET);
    const { environment } = s3;
    const from = `s3://${BUCKET}/production`;
    const settings = { ...environment, ...EACH_SECOND, BACKUP_TARGETS: `local=${from}` };
    await Cluster.with({ nodes: 3, environment: settings }, async (cluster) => {
      await cluster.ready();
      const urls = cluster.nodes.map(({ url }) => url);
      const put = async (id: string, count: number, writer: number): Promise<number> => {
        const { status, body } = await new Client(urls[(writer + count) % urls.length]!, NS).put(id, {
          body: count,
        });
        if (status !== 200) throw new Error(`PUT returned ${status}`);
        return body.commit_seq;
      };
      const writers = scratch.keep(new CountingWriters({ writers: 6, put }).start());
      await writers.furtherWrites(50);
      await backedUp(urls);
      const middleMs = Date.now();
      await writers.furtherWrites(200);
      await backedUp(urls);
      // Another node continues the backup of one that is lost.
      await cluster.node('node-1').kill();
      await writers.furtherWrites(50);
      await backedUp(urls.slice(1));
      await writers.furtherWrites(50);
      for (const node of cluster.nodes) await node.kill();
      await writers.stop();
      for (const node of cluster.nodes) await node.emptyDisk();

      const past = await scratch.folder();
      const at = new Date(middleMs).toISOString();
      const earlier = await agentstate(['restore', '--data-dir', past, '--from', from, '--at', at], {
        environment,
      });
      expect(earlier).toMatchObject({ code: 0, err: '' });
      expect(writers.wrongIn(await dumped(past), middleMs)).toEqual([]);

      const { dataDir } = cluster.node('node-2');
      const newest = await agentstate(
        ['restore', '--data-dir', dataDir, '--from', from, '--node-id', 'node-2'],
        {
          environment,
        },
      );
      expect(newest).toMatchObject({ code: 0, err: '' });
      const endMs = Date.parse(/ as of (\S+)/.exec(newest.out)?.[1] ?? '');
      await Promise.all(cluster.nodes.map((node) => node.start()));
      for (const node of cluster.nodes)
        expect(writers.wrongIn(await new Client(node.url, NS).bodies(), endMs, Infinity)).toEqual([]);
    });
  });

  test('a folder that is not mounted is reported, and used as soon as it is', async () => {
    const folder = path.join(await scratch.folder(), 'mounted-later');
    const environment = { ...EACH_SECOND, BACKUP_TARGETS: `local=${folder}` };
    const server = await scratch.start({ dataDir: await scratch.folder(), environment });
    await until('the report', async () => (await backedUpMs(server.url, 1)) === 0);
    await mkdir(folder);
    await backedUp([server.url]);
  });

  test('a restored node continues in the same folder, and can be restored again', async () => {
    const folder = await scratch.folder();
    const environment = { ...EACH_SECOND, BACKUP_TARGETS: `local=${folder}` };
    const dataDir = await scratch.folder();
    for (const body of [1, 2]) {
      const server = await scratch.start({ dataDir, environment });
      const client = new Client(server.url, NS);
      expect((await client.put(`o${body}`, { body })).status).toBe(200);
      await backedUp([server.url]);
      await server.kill();
      await rm(dataDir, { recursive: true });
      expect(await agentstate(['restore', '--data-dir', dataDir, '--from', folder])).toMatchObject({
        code: 0,
        err: '',
      });
    }
    expect(await dumped(dataDir)).toEqual({ o1: 1, o2: 2 });
  });

  test('a pinned namespace is only in the target of its region, also if it was elsewhere before', async () => {
    const folder = await scratch.folder();
    const regions = ['eu-west-1', 'us-west-2', 'us-west-2'];
    const environment = { ...EACH_SECOND, BACKUP_TARGETS: `us-west-2=${folder}` };
    await Cluster.with({ nodes: 3, regions, environment }, async (cluster) => {
      await cluster.ready();
      const [eu = '', ...us] = cluster.nodes.map(({ url }) => url);
      const secret = 'only-for-europe';
      /** Returns the log entries in the target that contain the secret. */
      const leaks = (): readonly string[] =>
        readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter(
          (key) =>
            /\/log\/[\d-]+(\.r\w+)?$/.test(key) &&
            gunzipSync(readFileSync(path.join(folder, key))).includes(secret),
        );
      await backedUp(us);
      expect((await new Client(eu, 'agent://eu').put('x', { body: secret })).status).toBe(200);
      const { body: other } = await new Client(eu, NS).put('other', { body: 1 });
      const beforeMs = await moment();
      await backedUp(us);
      expect(leaks()).toHaveLength(1);

      const inEurope = await place(cluster.node('node-1'), 'agent://eu', { regions: ['eu-west-1'] });
      const inAmerica = await place(cluster.node('node-1'), 'agent://us', { regions: ['us-west-2'] }, [
        'active',
        'erasing',
      ]);
      await new Client(eu, 'agent://eu').put('y', { body: secret });
      await backedUp(us, [0, 1, inAmerica.group_id]);
      expect(leaks()).toEqual([]);
      expect(await restored(await scratch.folder(), ...atMoment(folder, beforeMs))).toEqual([other]);
      const groups = readdirSync(folder, { recursive: true, encoding: 'utf8' });
      expect(groups.filter((key) => key.endsWith(`/group-${inEurope.group_id}`))).toEqual([]);
      // The alert for old backups fires for the group, because its region has no target.
      await until('the report', async () => (await backedUpMs(eu, inEurope.group_id)) === 0);
    });
  });
});
