import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { until } from '../../../tools/launcher/until';
import { serve } from '../src/bootstrap';
import { testEnvironment } from './test-server';

const ENVIRONMENT = testEnvironment();
const newFolder = (): string => testEnvironment().DATA_DIR;

describe('the data folder', () => {
  it.each(['/proc/no-such-folder', '/etc/hostname/below'])(
    'prevents the start if it cannot be created: %s',
    async (folder) => {
      await expect(serve({ ...ENVIRONMENT, DATA_DIR: folder })).rejects.toThrow(
        `DATA_DIR=${folder} is not writable`,
      );
    },
  );

  it('can be used by one node at a time', async () => {
    const DATA_DIR = join(newFolder(), 'new', 'folder');
    const first = await serve({ ...ENVIRONMENT, DATA_DIR });
    await expect(serve({ ...ENVIRONMENT, DATA_DIR })).rejects.toThrow('is in use by another node');
    await first.stop();
    await (await serve({ ...ENVIRONMENT, DATA_DIR })).stop();
  });

  it('is not accessible to other users, even if an earlier version left it open', async () => {
    const DATA_DIR = newFolder();
    chmodSync(DATA_DIR, 0o755);
    await (await serve({ ...ENVIRONMENT, DATA_DIR })).stop();
    expect(statSync(DATA_DIR).mode & 0o777).toBe(0o700);
    // A Kubernetes volume with `fsGroup`.
    chmodSync(DATA_DIR, 0o2775);
    await (await serve({ ...ENVIRONMENT, DATA_DIR })).stop();
    expect(statSync(DATA_DIR).mode & 0o7777).toBe(0o2770);
  });

  describe('of a single node', () => {
    let DATA_DIR: string;
    const start = async (): Promise<void> => (await serve({ ...ENVIRONMENT, DATA_DIR })).stop();
    beforeEach(async () => {
      DATA_DIR = newFolder();
      await start();
    });

    it.each(['wal', 'groups'])('prevents the start without %s and stays unchanged', async (name) => {
      renameSync(join(DATA_DIR, name), join(DATA_DIR, 'aside'));
      await expect(start()).rejects.toThrow('If a volume is not mounted, mount it');
      rmSync(join(DATA_DIR, name), { recursive: true, force: true });
      renameSync(join(DATA_DIR, 'aside'), join(DATA_DIR, name));
      await start();
    });

    it('keeps the files of others, and deletes its own leftovers', async () => {
      const foreign = [
        'snapshots/monday.snapshot',
        'snapshots/lost+found/#12',
        'snapshots/notes.tmp',
        'snapshots/snap-1.group-1.bak',
        'snapshots/kept.checkpoint-0/CURRENT',
        'groups/search/notes/todo',
        'lock/notes/todo',
      ];
      const leftovers = [
        'snapshots/link.tmp',
        'snapshots/MANIFEST.tmp',
        'snapshots/snap-1.group-1.2.tmp',
        'snapshots/snap-1.group-1.checkpoint-0.tmp.tmp/CURRENT',
        'groups/search/0f8fad5b-d9cb-469f-a165-70867728950e/left.segment',
      ];
      const exists = (name: string): boolean => existsSync(join(DATA_DIR, name));
      for (const name of [...foreign, ...leftovers]) {
        mkdirSync(dirname(join(DATA_DIR, name)), { recursive: true });
        writeFileSync(join(DATA_DIR, name), '');
      }
      rmSync(join(DATA_DIR, 'lock', 'CURRENT'));
      const server = await serve({ ...ENVIRONMENT, DATA_DIR });
      await until('the leftovers to be deleted', () => !leftovers.some(exists)).finally(() => server.stop());
      expect(foreign.filter(exists)).toEqual(foreign);
    });

    it('gets a missing node.json back from its copy, and prevents the start without both', async () => {
      const [file, copy] = [join(DATA_DIR, 'node.json'), join(DATA_DIR, 'groups', 'node.json')];
      const identity = readFileSync(file, 'utf8');
      rmSync(file);
      await start();
      expect(readFileSync(file, 'utf8')).toBe(identity);
      for (const one of [file, copy]) rmSync(one);
      await expect(start()).rejects.toThrow('If a volume is not mounted, mount it');
    });

    it.each(['wal', 'groups'])('prevents the start with the folder %s of another node', async (name) => {
      const other = newFolder();
      await (await serve({ ...ENVIRONMENT, DATA_DIR: other })).stop();
      rmSync(join(DATA_DIR, name), { recursive: true });
      renameSync(join(other, name), join(DATA_DIR, name));
      await expect(start()).rejects.toThrow('names another node; mount the volume of this node there');
    });
  });

  it('prevents the start if its format is newer', async () => {
    const DATA_DIR = newFolder();
    writeFileSync(join(DATA_DIR, 'node.json'), '{"format":99}');
    await expect(serve({ ...ENVIRONMENT, DATA_DIR })).rejects.toThrow(
      /node.json was written by a release later than \d+\.\d+\.\d+\. /,
    );
    expect(readdirSync(DATA_DIR)).toEqual(['node.json']);
  });
});
