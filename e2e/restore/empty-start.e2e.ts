import { Scratch } from '../../tools/launcher/scratch';
import { request } from '../launcher/repeated-request';
import { backedUp, restored } from '../launcher/restores/backups';

const scratch = new Scratch();
afterEach(() => scratch.clear());

/** Goal: the backup of an empty folder doesn't hide the real one. Method: a single node starts once without its volume. */
test('a restore uses the cluster that has uploaded last', async () => {
  const [target, volume, unmounted] = [
    await scratch.folder(),
    await scratch.folder(),
    await scratch.folder(),
  ];
  const environment = { BACKUP_INTERVAL: '1', BACKUP_TARGETS: `local=${target}` };
  for (const [at, dataDir] of [volume, unmounted, volume].entries()) {
    const node = await scratch.start({ dataDir, environment });
    await request(node.url, 'PUT', `v1/notes/objects/${at}`, { body: at });
    await backedUp([node.url]);
    await node.kill();
  }
  expect(await restored(await scratch.folder(), '--from', target)).toMatchObject([{ id: '0' }, { id: '2' }]);
});
