import { cpSync, readFileSync, rmSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import path from 'node:path';
import { gunzipSync } from 'node:zlib';
import { newCanary } from '../../tools/launcher/folder-search';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import { membersOf, place } from '../launcher/namespace-admin';
import { request } from '../launcher/repeated-request';
import { atMoment, backedUp, moment, restored, verifiedTimes } from '../launcher/restores/backups';
import { admin, takeSnapshot } from '../launcher/restores/snapshots';
import { filesBelow } from '../launcher/restores/target-damage';

const DIVERGED = '"alarm":"backup_diverged"';

/** Goal: a target never mixes the writes of two copies of a cluster. Method: real nodes, and copies of their data folders. */
describe('a copy of a data folder', () => {
  const scratch = new Scratch();
  let target: string;
  beforeEach(async () => (target = await scratch.folder()));
  afterEach(() => scratch.clear());

  const start = (dataDir: string, settings = {}) =>
    scratch.start({
      dataDir,
      environment: {
        BACKUP_INTERVAL: '1',
        BACKUP_TARGETS: `local=${target}`,
        WAL_SEGMENT_BYTES: '1MiB',
        ...settings,
      },
    });
  const put = (url: string, id: string, ns = 'shop') =>
    request(url, 'PUT', `v1/${ns}/objects/${id}`, { body: id });
  const idsIn = async (...options: readonly string[]) =>
    (await restored(await scratch.folder(), ...options)).map(({ id }) => id);

  async function copyOf(dataDir: string): Promise<string> {
    const copy = await scratch.folder();
    cpSync(dataDir, copy, { recursive: true });
    return copy;
  }

  /** Leaves the original running. It has the objects `both` and `original`, and the copy only the first. */
  async function originalAndCopy() {
    const dataDir = await scratch.folder();
    const first = await start(dataDir);
    await put(first.url, 'both');
    await backedUp([first.url]);
    await first.stop();
    const copy = await copyOf(dataDir);
    const original = await start(dataDir);
    await put(original.url, 'original');
    const originalMs = await moment();
    await backedUp([original.url]);
    return { original, originalMs, copy };
  }

  test('begins a history, also with a log of the same length that was trimmed while the target was away', async () => {
    const { original, originalMs, copy } = await originalAndCopy();
    const trim = async (url: string) =>
      admin(url, 'POST', `trim-wal?force=true&snapshot_id=${(await takeSnapshot(url)).snapshot_id}`);
    await trim(original.url);
    await original.stop();
    await rename(target, `${target}-away`);
    const server = await start(copy);
    await put(server.url, 'copy');
    await trim(server.url);
    await rename(`${target}-away`, target);
    await put(server.url, 'later');
    await backedUp([server.url]);
    await server.stop();
    expect(server.output).toContain(DIVERGED);
    expect(original.output).not.toContain('"alarm":"backup_');

    // A restart continues the new history.
    const restarted = await start(copy);
    await put(restarted.url, 'restarted');
    await backedUp([restarted.url]);
    await restarted.kill();
    expect(restarted.output).not.toContain('"alarm":"backup_');
    expect(await idsIn('--from', target)).toEqual(['both', 'copy', 'later', 'restarted']);
    expect(await idsIn('--from', target, '--history', '1')).toEqual(['both', 'original']);
    expect(await idsIn(...atMoment(target, originalMs))).toEqual(['both', 'original']);
  });

  test('stops its uploads while the original runs, and stays stopped after that', async () => {
    const { original, copy } = await originalAndCopy();
    const server = await start(copy);
    await put(server.url, 'copy');
    await until('the alarm', () => server.output.includes('"alarm":"backup_conflict"'));
    await put(original.url, 'later');
    await backedUp([original.url]);
    await original.kill();
    const failures = async () => {
      const metrics = await (await fetch(`${server.adminUrl}/metrics`)).text();
      return Number(/^backup_failures_total (\d+)$/m.exec(metrics)?.[1]);
    };
    const before = await failures();
    await until(
      'more rounds than the wait for another writer takes',
      async () => (await failures()) > before + 7,
    );
    expect(server.output).toContain('has stopped its uploads');
    expect([...(await verifiedTimes(server.url)).values()]).toEqual([0, 0]);
    expect(await idsIn('--from', target)).toEqual(['both', 'later', 'original']);
  });

  test('that has begun a history stops when the original returns', async () => {
    const { original, copy } = await originalAndCopy();
    original.pause();
    const server = await start(copy);
    await put(server.url, 'copy');
    await backedUp([server.url]);
    const overlapMs = await moment();
    await backedUp([server.url]);
    original.resume();
    await until('the alarm', () => server.output.includes('"alarm":"backup_conflict"'));
    await backedUp([original.url]);
    expect(await idsIn('--from', target)).toEqual(['both', 'original']);
    const { code, err } = await agentstate([
      'restore',
      '--data-dir',
      await scratch.folder(),
      ...atMoment(target, overlapMs),
    ]);
    expect([code, err]).toEqual([1, expect.stringMatching(/several histories[^]* 1 [^]* 2-\w{8} /)]);
  });

  test('deletes the previous history after the retention', async () => {
    const { original, copy } = await originalAndCopy();
    await original.stop();
    const server = await start(copy, { BACKUP_RETENTION_SECONDS: '2' });
    await backedUp([server.url]);
    const ofFirst = () => filesBelow(target).filter((key) => !/histor/.test(key));
    await until('the deletion', () => ofFirst().length === 0);
    await backedUp([server.url]);
    await server.stop();
    expect(await idsIn('--from', target)).toEqual(['both']);
  });

  test('of each node of a cluster begins a history while the group with the undone writes is down', async () => {
    const environment = {
      BACKUP_INTERVAL: '1',
      BACKUP_TARGETS: `local=${target}`,
      WAL_SEGMENT_BYTES: '1MiB',
    };
    await Cluster.with({ nodes: 3, environment }, async (cluster) => {
      const { nodes } = cluster;
      const urls = nodes.map(({ url }) => url);
      const { group_id: group } = await place(nodes[0]!, 'solo', { replicas: 1 });
      const [holder] = await membersOf(nodes[0]!, group);
      const others = cluster.others(cluster.node(holder!));
      const stop = async () => {
        await backedUp(urls, [0, 1, group]);
        await Promise.all(nodes.map((node) => node.kill()));
      };
      await stop();
      const copies = await Promise.all(nodes.map(({ dataDir }) => copyOf(dataDir)));
      await Promise.all(nodes.map((node) => node.start()));
      await put(urls[0]!, 'undone', 'solo');
      await stop();
      for (const [at, { dataDir }] of nodes.entries()) {
        rmSync(dataDir, { recursive: true });
        cpSync(copies[at]!, dataDir, { recursive: true });
      }
      await Promise.all(others.map((node) => node.start()));
      await put(others[0]!.url, 'later');
      await backedUp(others.map(({ url }) => url));
      expect(await idsIn('--from', target, '--history', '1')).toEqual(['undone']);
    });
  });

  test('of each node of a cluster begins one history, and pins cover the previous one', async () => {
    const regions = ['eu-west-1', 'us-west-2', 'us-west-2'];
    const environment = {
      BACKUP_INTERVAL: '1',
      BACKUP_TARGETS: `us-west-2=${target}`,
      WAL_SEGMENT_BYTES: '1MiB',
    };
    await Cluster.with({ nodes: 3, regions, environment }, async (cluster) => {
      const { nodes } = cluster;
      const [eu = '', ...us] = nodes.map(({ url }) => url);
      const restart = async (whileStopped: (dataDir: string) => void) => {
        await backedUp(us);
        await Promise.all(nodes.map((node) => node.kill()));
        for (const { dataDir } of nodes) whileStopped(dataDir);
        // The uploader starts before it can know the time of the cluster.
        const uploader = nodes[1]!.spawn();
        await until('its start', () => uploader.output.includes('"http_port"'));
        await Promise.all([uploader.started(), nodes[0]!.start(), nodes[2]!.start()]);
      };
      const secrets = [newCanary(), newCanary()];
      /** An object that disappears during the search still counts. */
      const leaks = (secret: string) =>
        filesBelow(target).filter((key) => {
          try {
            return (
              /\/log\/[\d-]+(\.r\w+)?$/.test(key) &&
              gunzipSync(readFileSync(path.join(target, key))).includes(secret)
            );
          } catch {
            return true;
          }
        });
      await backedUp(us);
      await put(eu, secrets[0]!, 'in-both');
      await restart((dataDir) => cpSync(dataDir, `${dataDir}-copy`, { recursive: true }));
      await put(eu, secrets[1]!, 'undone');
      await put(eu, 'original');
      const originalMs = await moment();
      await restart((dataDir) => {
        rmSync(dataDir, { recursive: true });
        cpSync(`${dataDir}-copy`, dataDir, { recursive: true });
      });
      await put(eu, 'copy');
      await backedUp(us);
      expect(nodes.filter(({ output }) => output.includes(DIVERGED))).toHaveLength(1);
      expect(secrets.map((secret) => leaks(secret).length > 0)).toEqual([true, true]);

      await place(nodes[0]!, 'in-both', { regions: ['eu-west-1'] });
      expect(leaks(secrets[0]!)).toEqual([]);
      // The running cluster has never had this name.
      await place(nodes[0]!, 'undone', { regions: ['eu-west-1'] });
      await until('the removal', () => leaks(secrets[1]!).length === 0);
      await backedUp(us);
      expect(await idsIn('--from', target)).toEqual(['copy']);
      expect(await idsIn(...atMoment(target, originalMs))).toEqual(['original']);
    });
  });
});
