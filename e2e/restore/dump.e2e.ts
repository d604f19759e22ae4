import { readFileSync, readdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { FolderInUse, lockUntouched } from '#storage';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { SMALL_SEGMENTS } from '../launcher/restores/restorable-folder';
import { takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'agent://demo';
const OBJECTS = 200;

/** Returns the names, contents and modification times of all files in a data folder, including the lock. */
function everything(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => {
      const file = path.join(folder, name);
      const { mtimeMs } = statSync(file);
      return `${name} ${mtimeMs} ${statSync(file).isFile() ? readFileSync(file).toString('base64') : ''}`;
    });
}

/**
 * Goal: reading the data of a stopped node leaves every byte unchanged, so that it can be examined again or kept as
 * evidence. Method: the real program on the folders of a stopped and of a killed node.
 */
describe('admin dump', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test.each(['stopped', 'killed'] as const)(
    'changes nothing in the folder of a node that was %s',
    async (how) => {
      const dataDir = await scratch.folder();
      const server = await scratch.start({ dataDir, environment: SMALL_SEGMENTS });
      const client = new Client(server.url, NS);
      for (let n = 0; n < OBJECTS; n++) await client.put(`o${n}`, { body: n });
      await takeSnapshot(server.url);
      await client.remove('o0');
      await (how === 'killed' ? server.kill() : server.stop());

      const before = everything(dataDir);
      for (const more of [[], ['--ns', NS], ['--ns', 'agent://other']]) {
        const { code, out, err } = await agentstate(['admin', 'dump', '--data-dir', dataDir, ...more]);
        expect([code, err]).toEqual([0, '']);
        expect(out.split('\n').length - 1).toBe(more.includes('agent://other') ? 0 : OBJECTS - 1);
        expect(everything(dataDir)).toEqual(before);
      }
      const again = await scratch.start({ dataDir, environment: SMALL_SEGMENTS });
      expect((await new Client(again.url, NS).get('o1')).body.body).toBe(1);
    },
  );

  test('prevents a node from starting and is rejected while one is running', async () => {
    const dataDir = await scratch.folder();
    const server = await scratch.start({ dataDir, environment: SMALL_SEGMENTS });
    await expect(lockUntouched(dataDir)).rejects.toThrow(FolderInUse);
    await server.stop();
    const lock = await lockUntouched(dataDir);
    const environment = { DEV_MODE: 'true', HTTP_PORT: '0', ADMIN_PORT: '0', DATA_DIR: dataDir };
    const refused = await agentstate(['serve'], { environment });
    expect([refused.code, refused.out + refused.err]).toEqual([1, expect.stringContaining('in use')]);
    await lock.release();
    await scratch.start({ dataDir, environment: SMALL_SEGMENTS });
  });
});
