import { readdirSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { SMALL_SEGMENTS } from '../launcher/restores/restorable-folder';
import { listSnapshots, takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'agent://demo';
const KEEP = 2;
const TAKEN = 4;

/**
 * Goal: a node keeps `SNAPSHOT_KEEP` snapshots, and each of them can be restored. Method: a real node that takes more
 * than that. The simulator tests the trimming of the log, with a log that is small enough.
 */
describe('SNAPSHOT_KEEP', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('the newest snapshots are kept and can be rolled forward; the files of the others are removed', async () => {
    const dataDir = await scratch.folder();
    const environment = { ...SMALL_SEGMENTS, SNAPSHOT_KEEP: String(KEEP) };
    const server = await scratch.start({ dataDir, environment });
    const client = new Client(server.url, NS);
    const taken: string[] = [];
    for (let n = 1; n <= TAKEN; n++) {
      await client.put('counter', { body: n });
      taken.push((await takeSnapshot(server.url)).snapshot_id);
      expect((await listSnapshots(server.url)).at(-1)?.snapshot_id).toBe(taken.at(-1));
    }
    await client.put('counter', { body: 'last' });
    const kept = taken.slice(-KEEP);
    const ids = async (url: string): Promise<readonly string[]> =>
      (await listSnapshots(url)).map((snapshot) => snapshot.snapshot_id);
    await until(
      'the older snapshots to be removed',
      async () => (await ids(server.url)).join() === kept.join(),
    );
    const onDisk = (): ReadonlySet<string> => {
      const names = readdirSync(path.join(dataDir, 'snapshots')).filter((name) => name !== 'MANIFEST');
      return new Set(names.map((name) => name.split('.')[0] as string));
    };
    await until('their files to be removed', () => Promise.resolve(onDisk().size === KEEP));
    expect(onDisk()).toEqual(new Set(kept));
    const refused = await fetch(`${server.url}/admin/trim-wal?snapshot_id=${taken[0]}`, { method: 'POST' });
    expect(refused.status).toBe(404);
    await server.kill();

    const again = await scratch.start({ dataDir, environment });
    expect(await ids(again.url)).toEqual(kept);
    await again.stop();
    const restore = ['restore', '--data-dir', dataDir, '--snapshot-id', kept[0] as string, '--yes'];
    expect(await agentstate([...restore, '--to', 'latest'])).toMatchObject({ code: 0, err: '' });
    expect(await dumped(dataDir)).toEqual({ counter: 'last' });
    expect(await agentstate(restore)).toMatchObject({ code: 0, err: '' });
    expect(await dumped(dataDir)).toEqual({ counter: TAKEN - KEEP + 1 });
  });
});
