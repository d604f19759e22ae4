import { rmSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Client } from '../../sdks/typescript/client/src';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate } from '../launcher/agentstate';
import { place } from '../launcher/namespace-admin';
import { atMoment, backedUp, moment, outputOf, restored } from '../launcher/restores/backups';
import { filesBelow } from '../launcher/restores/target-damage';

/** Goal: a restore from a backup is complete, or names its losses. Method: real nodes, and targets that have lost objects. */
describe('a restore from a backup', () => {
  const scratch = new Scratch();
  let target: string;
  beforeEach(async () => (target = await scratch.folder()));
  afterEach(() => scratch.clear());

  async function start(settings = {}, dataDir?: string) {
    const environment = {
      BACKUP_INTERVAL: '1',
      BACKUP_TARGETS: `local=${target}`,
      WAL_SEGMENT_BYTES: '1MiB',
      ...settings,
    };
    const server = await scratch.start({ dataDir: dataDir ?? (await scratch.folder()), environment });
    return { server, url: server.url, client: new Client({ endpoints: [server.url], token: null }) };
  }
  const restore = async (...options: readonly string[]) =>
    agentstate(['restore', '--data-dir', await scratch.folder(), '--from', target, ...options]);
  const idsIn = async (...options: readonly string[]) =>
    (await restored(await scratch.folder(), '--from', target, ...options)).map(({ id }) => id);
  const remove = (pattern: RegExp) => {
    for (const key of filesBelow(target)) if (pattern.test(key)) rmSync(path.join(target, key));
  };

  /** Resolves with the id of the cluster. */
  async function backUp(id: string, { isPinned = false, settings = {} } = {}): Promise<string> {
    const earlier = filesBelow(target).map((key) => key.split('/')[0]);
    const { server, url, client } = await start(settings);
    const pinned = isPinned
      ? [(await place({ name: 'node-1', url }, 'shop', { regions: ['local'] })).group_id]
      : [];
    await client.put('shop', { id });
    await backedUp([url], [0, 1, ...pinned]);
    await server.stop();
    return filesBelow(target)
      .map((key) => key.split('/')[0]!)
      .find((cluster) => !earlier.includes(cluster))!;
  }

  test('never takes an earlier cluster in the place of one that has lost objects', async () => {
    const [earlier, later] = [await backUp('earlier'), await backUp('later')];
    remove(new RegExp(`^${later}/group-1/`));
    expect(await restore()).toMatchObject({
      code: 1,
      err: expect.stringContaining('lacks group 1') as string,
    });
    expect(await idsIn('--allow-incomplete')).toEqual([]);
    remove(new RegExp(`^${later}/group-0/snapshots/`));
    const { code, err } = await restore('--allow-incomplete');
    expect([code, err]).toEqual([1, expect.stringMatching(`no base of group 0[^]*${earlier}`)]);
    expect(await idsIn('--cluster', earlier)).toEqual(['earlier']);
    expect((await restore('--cluster', 'c0ffee')).err).toMatch(new RegExp(`no such cluster[^]*${earlier}`));
  });

  test('stops if a predecessor has a pinned group that the last uploader lacks', async () => {
    const [earlier, later] = [await backUp('pinned', { isPinned: true }), await backUp('later')];
    const { code, err } = await restore();
    expect([code, err]).toEqual([1, expect.stringMatching(`pinned namespaces[^]*${earlier}`)]);
    expect([await idsIn('--cluster', earlier), await idsIn('--cluster', later)]).toEqual([
      ['pinned'],
      ['later'],
    ]);
  });

  test('needs no checkpoint, and then learns the node and the groups from the configuration', async () => {
    const settings = { NODE_ID: 'frankfurt', REGION: 'eu', BACKUP_TARGETS: `eu=${target}`, RAFT_GROUPS: '2' };
    await backUp('a', { settings });
    remove(/\/(checkpoints|writers)\//);
    const dataDir = await scratch.folder();
    expect(await restored(dataDir, '--from', target)).toMatchObject([{ id: 'a' }]);
    const { server, client } = await start({ ...settings, BACKUP_TARGETS: '' }, dataDir);
    expect(await client.count('shop')).toBe(1);
    await server.kill();
    remove(/\/group-2\//);
    expect(await restore()).toMatchObject({
      code: 1,
      err: expect.stringContaining('lacks group 2') as string,
    });
  });

  test('replaces a corrupt base by the log before it', async () => {
    await backUp('a');
    const piece = filesBelow(target).find((key) => key.includes('/group-1/snapshots/'))!;
    truncateSync(path.join(target, piece), 40);
    expect(await restore()).toMatchObject({ code: 0, err: expect.stringContaining(piece) as string });
    expect(await idsIn()).toEqual(['a']);
  });

  test('warns if the end of the later log is lost, which may have had erasures', async () => {
    const { server, url, client } = await start();
    await backedUp([url]);
    await client.put('shop', { id: 'ada' });
    const beforeMs = await moment();
    await client.put('shop', { id: 'later' });
    await backedUp([url]);
    const known = filesBelow(target);
    await outputOf(['erase', 'shop', '--prefix', 'ada', '--endpoint', url]);
    await backedUp([url]);
    await server.kill();
    writeFileSync(
      path.join(target, path.dirname(known.find((key) => key.includes('/checkpoints/'))!), 'Thumbs.db'),
      'x',
    );
    const at = ['--at', new Date(beforeMs).toISOString()];
    expect((await restore(...at)).out).not.toMatch(/incomplete|corrupt/);
    for (const key of filesBelow(target))
      if (key.includes('/group-1/') && !known.includes(key)) rmSync(path.join(target, key));
    expect((await restore(...at)).out).toContain('the log after this time is incomplete');
  });

  test('repeats no erasure that was refused for its idempotency key, or was only a retry', async () => {
    const { server, url, client } = await start();
    await backedUp([url]);
    const post = async (ns: string, route: string, body: object) => {
      const headers = { 'content-type': 'application/json', 'idempotency-key': 'same' };
      return (
        await fetch(`${url}/v1/${ns}/${route}`, { method: 'POST', headers, body: JSON.stringify(body) })
      ).status;
    };
    for (const ns of ['before', 'after', 'retried']) await client.put(ns, { id: `of-${ns}` });
    await post('before', 'erase', { prefix: 'nothing' });
    await post('retried', 'erase', { prefix: 'nothing' });
    const beforeMs = await moment();
    await post('after', 'objects', { id: 'other' });
    for (const ns of ['before', 'after']) expect(await post(ns, 'erase', { prefix: 'of-' })).toBe(422);
    await post('retried', 'erase', { prefix: 'nothing' });
    await backedUp([url]);
    await server.kill();
    const at = ['--at', new Date(beforeMs).toISOString()];
    expect(
      (await restore(...at)).out.match(/(?<=the erasure in )\w+|had been refused|was repeated/g),
    ).toEqual(['before', 'had been refused', 'after', 'had been refused']);
    expect((await idsIn(...at)).sort()).toEqual(['of-after', 'of-before', 'of-retried']);
  });

  test('repeats later erasures and removals before the start, except those that the operator keeps', async () => {
    const { server, url, client } = await start();
    await backedUp([url]);
    const names = ['customers', 'former', 'mistake'];
    for (const ns of names)
      for (const user of ['ada', 'ada', 'bo']) await client.put(ns, { id: user, tags: { user } });
    const beforeMs = await moment();
    for (const ns of ['customers', 'mistake'])
      await outputOf(['erase', ns, '--tag', 'user=ada', '--endpoint', url]);
    await client.removeNamespace('former');
    await backedUp([url]);
    await server.kill();

    const dataDir = await scratch.folder();
    const out = await outputOf([
      'restore',
      '--data-dir',
      dataDir,
      ...atMoment(target, beforeMs),
      '--keep-erased',
      'mistake',
    ]);
    expect(out).toMatch(
      /erasure in customers .* was repeated\nthe removal of former .*\nthe erasure in mistake .* is not repeated/,
    );
    const dump = await outputOf(['admin', 'dump', '--data-dir', dataDir]);
    expect(dump.match(/"id":"\w+","ns":"\w+"/g)).toEqual([
      '"id":"bo","ns":"customers"',
      '"id":"ada","ns":"mistake"',
      '"id":"bo","ns":"mistake"',
    ]);
    const successor = await start({}, dataDir);
    const history = await fetch(`${successor.url}/v1/customers/objects/ada/history`);
    expect(await history.text()).not.toContain('"user"');
    await successor.client.removal('former', { wait: true });

    // The successor's erasure may be a test, so it is only named.
    await outputOf(['erase', 'customers', '--tag', 'user=bo', '--wait', '--endpoint', successor.url]);
    await backedUp([successor.url]);
    await successor.server.kill();
    const again = await scratch.folder();
    expect(await outputOf(['restore', '--data-dir', again, ...atMoment(target, beforeMs)])).toContain(
      'which are not repeated: customers',
    );
    expect(await outputOf(['admin', 'dump', '--data-dir', again])).toContain('"id":"bo","ns":"customers"');
  });
});
