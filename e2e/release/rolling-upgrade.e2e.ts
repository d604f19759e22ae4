import { Client } from '../../sdks/typescript/client/src';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { contents } from '../launcher/data-folder';
import { drainAndStop } from '../launcher/drain';
import { COMMIT_OF_0_3, hasCommit } from '../launcher/released-commits';
import { importClient, unpackSdks } from '../launcher/released-sdks';
import { BUILD_TIMEOUT_MS, releasedServer } from '../launcher/released-server';
import { erase, outputOf } from '../launcher/restores/backups';
import { Documents, withoutPersonal } from '../launcher/upgrade/documents';
import { Journal } from '../launcher/upgrade/journal';
import { PinnedNamespace } from '../launcher/upgrade/pinned-namespace';
import { RAFT_GROUPS, RestorePoints } from '../launcher/upgrade/restore-points';
import { Tenant } from '../launcher/upgrade/tenant';
import { WORKER_NAMES, Workers } from '../launcher/upgrade/workers';

const REGIONS = ['us', 'eu', 'ap'];
/** Timers end at different steps of the upgrade. The test is correct wherever they end. */
const TIMER_SECONDS = [5, 15, 30, 45];
/** Waiting runs are approved twice while versions are mixed, then once each for old workers, new workers and a pool. */
const APPROVALS = 5;
/** Limits a hang; not a performance requirement. */
const TEST_TIMEOUT_MS = 900_000;

const scratch = new Scratch();
afterAll(() => scratch.clear());

/**
 * Goal: the procedure of docs/operations/upgrade.md loses nothing, and clients of the old release see no interruption.
 * Method: build the server and the SDKs of 0.3.0 from their commit, and upgrade three nodes in three regions under load.
 */
describe('a rolling upgrade of three nodes from dc83001d (release 0.3.0)', () => {
  if (hasCommit(COMMIT_OF_0_3))
    test(
      'keeps workers of 0.3.0, waiting runs, pins, snapshots and backups',
      async () => {
        const oldProgram = await releasedServer(COMMIT_OF_0_3);
        const oldSdks = unpackSdks(COMMIT_OF_0_3, await scratch.folder());
        const targets: Record<string, string> = {};
        for (const region of REGIONS) targets[region] = await scratch.folder();
        const environment = {
          RAFT_GROUPS: `${RAFT_GROUPS}`,
          BACKUP_INTERVAL: '1',
          BACKUP_TARGETS: REGIONS.map((region) => `${region}=${targets[region]}`).join(),
        };
        await Cluster.with({ nodes: 3, regions: REGIONS, environment, isStartedByTest: true }, (cluster) =>
          upgradeUnderLoad(cluster, oldProgram, oldSdks, targets),
        );
      },
      BUILD_TIMEOUT_MS + TEST_TIMEOUT_MS,
    );
  else test.skip('left out: this clone lacks the commit of 0.3.0', () => undefined);
});

async function upgradeUnderLoad(
  cluster: Cluster,
  oldProgram: string,
  oldSdks: string,
  targets: Readonly<Record<string, string>>,
): Promise<void> {
  const [us, eu, ap] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  const urls = cluster.nodes.map(({ url }) => url);
  const oldClient = new (await importClient(oldSdks)).Client(urls, { token: null });
  const newClient = new Client(urls, { token: null });

  // Release 0.3.0 gets objects, a pin, waiting runs, load, a snapshot and a backup.
  const workers = new Workers(urls, oldSdks);
  cluster.atEnd(() => workers.kill());
  await Promise.all(cluster.nodes.map((node) => node.spawn({}, oldProgram).started()));
  const pinned = await PinnedNamespace.create(cluster, eu);
  const documents = new Documents('documents', newCanary());
  await documents.write(oldClient);
  const tenants = WORKER_NAMES.map((name) => new Tenant(oldClient, `t/${name}`));
  const inAllTenants = (step: (tenant: Tenant) => Promise<void>) => Promise.all(tenants.map(step));
  for (let left = APPROVALS; left > 0; left--) await inAllTenants((tenant) => tenant.openApprovals());
  const journal = new Journal(oldClient, 'journal');
  cluster.atEnd(() => void journal.stop());
  for (const tenant of tenants) tenant.keepSending();
  cluster.atEnd(() => void inAllTenants((tenant) => tenant.stopSending()).catch(() => undefined));
  await journal.writers.furtherWrites(100);
  const points = new RestorePoints(scratch, { documents, journal, pinned, tenants });
  const oldSnapshot = await points.exportedSnapshot(eu, oldProgram);
  const momentsBefore = [await points.backedUpMoment(eu), await points.backedUpMoment(us)];
  // Only the pool will serve this tenant again, so it must find runs that no request has changed since 0.3.0.
  const dormant = new Tenant(oldClient, 't/dormant');
  await workers.whileServing(dormant.ns, () => dormant.startTimer(Math.max(...TIMER_SECONDS)));
  await dormant.enqueue();
  for (const seconds of TIMER_SECONDS) await inAllTenants((tenant) => tenant.startTimer(seconds));

  // One node is upgraded at a time. While versions are mixed, old features work and new ones are refused.
  const upgrade = async (node: ClusterNode): Promise<void> => {
    const release = await outputOf(['admin', 'release', '--data-dir', node.dataDir]);
    expect(release).toContain('last written by release 0.3.0');
    await drainAndStop(node);
    await node.start();
    await journal.writers.furtherWrites(100);
    await inAllTenants((tenant) => tenant.complete());
  };
  const mixedSnapshots = [];
  for (const node of [us, eu]) {
    await upgrade(node);
    await inAllTenants((tenant) => tenant.approve());
    await pinned.writeAndCheck();
    expect(await putPattern(node)).toMatchObject({ status: 503, code: 'not_ready' });
    expect(await putPattern(ap)).toMatchObject({ status: 400, code: 'invalid_request' });
    mixedSnapshots.push(await points.exportedSnapshot(node));
  }
  await upgrade(ap);

  // Nothing is lost, and each generation of workers finishes runs that 0.3.0 has begun.
  await pinned.writeAndCheck();
  await inAllTenants((tenant) => tenant.approve());
  const momentsAfter = [await points.backedUpMoment(eu), await points.backedUpMoment(us)];
  await inAllTenants((tenant) => tenant.stopSending());
  await journal.finish();
  for (const { url } of cluster.nodes) {
    const client = new Client(url, { token: null, followLeader: false });
    await journal.expectIn(client);
    await documents.expectIn(client);
  }
  // A worker that stops during a claim costs that run an attempt, so no timer may end during the replacement.
  await inAllTenants((tenant) => tenant.awaitTimers());
  await workers.upgrade();
  await inAllTenants((tenant) => tenant.approve());
  await workers.replaceWithPool();
  await inAllTenants((tenant) => tenant.approve());
  await dormant.awaitTimers();
  for (const tenant of [...tenants, dormant]) await tenant.expectAllDone();
  const effects = await workers.stop();
  for (const tenant of [...tenants, dormant]) tenant.expectEffects(effects);

  // The other features of 0.4 work on the old data.
  expect(await putPattern(us)).toMatchObject({ ns: 't/*', max_qps: 10_000 });
  await newClient.rewind(documents.ns, { atSeq: documents.first.commitSeq });
  expect(await documents.bodiesIn(newClient)).toEqual(documents.first.bodies);
  const personalFiles = () => filesWith(cluster.folder, Buffer.from(documents.canary));
  expect(await personalFiles()).not.toEqual([]);
  await erase(us.url, documents.ns, 'personal/');
  expect(await documents.bodiesIn(newClient)).toEqual(withoutPersonal(documents.first.bodies));
  expect(await personalFiles()).toEqual([]);
  await pinned.writeAndCheck();

  // The old program refuses the upgraded folders, and leaves them as they are.
  await Promise.all(cluster.nodes.map((node) => node.terminate()));
  for (const node of cluster.nodes) {
    const before = contents(node.dataDir);
    await expect(node.spawn({}, oldProgram).started()).rejects.toThrow('written by a release later than 0.3');
    expect(contents(node.dataDir)).toEqual(before);
  }

  // The new program restores every snapshot, and the backup on both sides of the upgrade.
  for (const snapshot of [oldSnapshot, ...mixedSnapshots]) await points.expectFromExport(snapshot);
  for (const moment of [...momentsBefore, ...momentsAfter])
    await points.expectFromBackup(targets[cluster.regionOf(moment.node)]!, moment);
  await points.expectFromNode(oldSnapshot, withoutPersonal(documents.bodies));
}

/** Requests settings for a pattern, which 0.3.0 doesn't have. */
async function putPattern({ url }: ClusterNode): Promise<unknown> {
  const response = await fetch(`${url}/admin/namespaces/${encodeURIComponent('t/*')}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ max_qps: 10_000 }),
  });
  return response.json();
}
