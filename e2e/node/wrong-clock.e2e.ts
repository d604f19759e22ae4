import { readdirSync } from 'node:fs';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { request } from '../launcher/repeated-request';
import { atMoment, backedUp, moment, restored, verifiedTimes } from '../launcher/restores/backups';
import { takeSnapshot } from '../launcher/restores/snapshots';

const YEAR_MS = 365 * 86_400_000;
const YEAR_AHEAD = `--import=data:text/javascript,Date.now=(now=>()=>now()+${YEAR_MS})(Date.now)`;

const scratch = new Scratch();
afterEach(() => scratch.clear());

/** Goal: even a wrong clock that a node trusts costs no backup, and doesn't stop expiry. Method: five starts. */
test('a single node that has once started a year ahead keeps its backups, and expires objects', async () => {
  const [folder, firstDir] = [await scratch.folder(), await scratch.folder()];
  const start = (more = {}, dataDir = firstDir) =>
    scratch.start({
      dataDir,
      environment: { BACKUP_INTERVAL: '1', BACKUP_TARGETS: `local=${folder}`, ...more },
    });
  const rounds = async (url: string): Promise<void> => {
    const times = new Set<number>();
    await until('three uploads', async () => times.add((await verifiedTimes(url)).get(1) ?? 0).size > 2);
  };
  const put = (url: string, body: string, more = {}) =>
    request<{ ts: string }>(url, 'PUT', 'v1/notes/objects/a', { body, ...more });
  const stateAt = async (timeMs: number) => restored(await scratch.folder(), ...atMoment(folder, timeMs));

  const first = await start();
  await backedUp([first.url]);
  await put(first.url, 'early');
  const earlyMs = await moment();
  const early = await takeSnapshot(first.url);
  await rounds(first.url);
  await first.kill();

  const wrong = await start({ NODE_OPTIONS: YEAR_AHEAD });
  await put(wrong.url, 'ahead');
  await takeSnapshot(wrong.url);
  await rounds(wrong.url);
  await wrong.kill();

  const last = await start();
  const { ts } = await put(last.url, 'late', { ttl_seconds: 1 });
  await until('the expiry', async () => (await new Client(last.url, 'notes').get('a')).status === 404);
  await until('the alarm', () => /"alarm":"log_time_ahead","ahead_seconds":3153\d{4}/.test(last.output));
  await backedUp([last.url]);
  await last.kill();
  expect(await stateAt(Date.parse(ts))).toMatchObject([{ body: 'late' }]);

  // The backup of the restored node replaces the first one, although that has later times.
  const restoredDir = await scratch.folder();
  expect(await restored(restoredDir, ...atMoment(folder, earlyMs))).toMatchObject([{ body: 'early' }]);
  const successor = await start({}, restoredDir);
  await put(successor.url, 'restored');
  await backedUp([successor.url]);
  await successor.kill();
  expect(await restored(await scratch.folder(), '--from', folder)).toMatchObject([{ body: 'restored' }]);

  // So does the snapshot of a node that is restored in its own folder.
  await restored(firstDir, '--snapshot-id', early.snapshot_id);
  const inPlace = await start({ SNAPSHOT_KEEP: '1' });
  const { snapshot_id: newest } = await takeSnapshot(inPlace.url);
  const kept = () => readdirSync(`${firstDir}/snapshots`).filter((name) => name.startsWith('snap-'));
  await until('the removal of older snapshots', () => kept().length <= 2);
  expect(kept()).toEqual([`${newest}.group-0`, `${newest}.group-1`]);
});
