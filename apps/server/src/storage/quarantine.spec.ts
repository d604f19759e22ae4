import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Quarantine } from './quarantine';

const FOLDER = 'quarantine-2026-01-02T03-04-05-000Z';
const PEERS = [
  { host: 'host-2', port: 7400 },
  { host: 'host-3', port: 7400 },
];

/**
 * Goal: a corrupt identity can never act again, even if the move is interrupted. Method: a data folder as an earlier
 * release leaves it, and every state that a crash can leave between two renames.
 */
describe('Quarantine', () => {
  let folder: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'agentstate-quarantine-'));
    for (const name of ['wal', 'groups']) {
      mkdirSync(join(folder, name));
      writeFileSync(join(folder, name, 'data'), name);
    }
    for (const name of ['node.json', 'incarnation']) writeFileSync(join(folder, name), name);
    const marker = { format: 1, phase: 'moving', folder: FOLDER, peers: PEERS };
    writeFileSync(join(folder, 'rejoin.json'), JSON.stringify(marker));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  test('moves all data of the identity aside and keeps the peer addresses until there is a new identity', async () => {
    expect(await new Quarantine(folder).resume()).toBe(join(folder, FOLDER));
    expect(readdirSync(folder).sort()).toEqual([FOLDER, 'rejoin.json']);
    expect(readdirSync(join(folder, FOLDER)).sort()).toEqual(['groups', 'incarnation', 'node.json', 'wal']);
    expect(readFileSync(join(folder, FOLDER, 'wal', 'data'), 'utf8')).toBe('wal');

    const restarted = new Quarantine(folder);
    await restarted.resume();
    expect(restarted.peers).toEqual(PEERS);
    await restarted.finish();
    expect(restarted.peers).toBeUndefined();
    expect(readdirSync(folder)).toEqual([FOLDER]);
  });

  test.each([1, 2, 3, 4])('resumes after a crash, after %i renames', async (renames) => {
    mkdirSync(join(folder, FOLDER));
    for (const name of ['node.json', 'incarnation', 'wal', 'groups'].slice(0, renames))
      renameSync(join(folder, name), join(folder, FOLDER, name));
    const restarted = new Quarantine(folder);
    await restarted.resume();
    expect(restarted.peers).toEqual(PEERS);
    expect(readdirSync(folder).sort()).toEqual([FOLDER, 'rejoin.json']);
  });

  test('moves the content of a volume within the volume, because its mount point cannot be renamed', async () => {
    const moveFolder = (from: string, to: string): Promise<void> => {
      if (from.endsWith('wal')) return Promise.reject(Object.assign(new Error('mounted'), { code: 'EBUSY' }));
      renameSync(from, to);
      return Promise.resolve();
    };
    await new Quarantine(folder, moveFolder).resume();
    expect(readdirSync(join(folder, 'wal'))).toEqual([FOLDER]);
    expect(readFileSync(join(folder, 'wal', FOLDER, 'data'), 'utf8')).toBe('wal');
    expect(readdirSync(join(folder, FOLDER)).sort()).toEqual(['groups', 'incarnation', 'node.json']);
  });

  test('ends once the new identity is on disk, even if the cleanup was interrupted', async () => {
    await new Quarantine(folder).resume();
    writeFileSync(join(folder, 'node.json'), 'the new one');
    const restarted = new Quarantine(folder);
    await restarted.resume();
    expect(restarted.peers).toBeUndefined();
    expect(existsSync(join(folder, 'rejoin.json'))).toBe(false);
    expect(readFileSync(join(folder, 'node.json'), 'utf8')).toBe('the new one');
  });
});
