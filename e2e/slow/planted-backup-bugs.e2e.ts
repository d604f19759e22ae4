import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';
import { MistreatedBackup } from '../launcher/restores/mistreated-backup';

const ROOT = path.join(__dirname, '../..');
const SEEDS = [1, 3, 5, 7];
const TIMEOUT_MS = 1_800_000;

const scratch = new Scratch();
afterEach(() => scratch.clear());

/** Returns the command of a copy of the program in which a text is replaced. */
async function programWith(text: string, replacement: string): Promise<string> {
  const folder = await scratch.folder();
  const filter = (file: string): boolean => !file.endsWith('.cache');
  for (const name of ['package.json', 'bin', 'dist/program'])
    cpSync(path.join(ROOT, name), path.join(folder, name), { recursive: true, filter });
  const bundle = path.join(folder, 'dist/program/agentstate.js');
  const parts = readFileSync(bundle, 'latin1').split(text);
  expect(parts).toHaveLength(2);
  writeFileSync(bundle, parts.join(replacement), 'latin1');
  return path.join(folder, 'bin/agentstate');
}

/** Goal: the test of mistreated backups can fail. Method: plant one bug at a time, and run seeds until it finds a violation. */
test.each([
  ['a node continues a history that its log has left', 'this.hasDiverged ||=', 'this.hasDiverged &&='],
  ['a restore ignores objects that are lost', 'this.cutShortIn(newest)', '[]'],
])(
  'the mistreatment finds that %s',
  async (_, text, replacement) => {
    const program = await programWith(text, replacement);
    const runAll = async (): Promise<void> => {
      for (const seed of SEEDS) {
        const folder = await scratch.folder();
        await MistreatedBackup.run({ seed, scratch, program, from: folder, folder });
      }
    };
    await expect(runAll()).rejects.toMatchObject({ code: 'ERR_ASSERTION' });
  },
  TIMEOUT_MS,
);
