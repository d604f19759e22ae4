import { execFile, spawnSync } from 'node:child_process';
import { cp, mkdir, readdir } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { Scratch } from '../launcher/scratch';
import { expectOutput, type ProgramInDocument, programsIn } from './program-output';
import type { DocumentedProgram } from './programs';

const run = promisify(execFile);
const ROOT = path.join(__dirname, '../..');
const CLIENT = path.join(ROOT, 'sdks/typescript/client');
const PYTHON = path.join(ROOT, 'sdks/python/client/.venv/bin/python');
const hasPython = spawnSync('python3', ['-c', 'import ensurepip, venv']).status === 0;

/**
 * Goal: every program in the documents and in the doc comments of the SDKs prints the documented output. Method: run
 * each unchanged, on a new node.
 */
describe('programs in documents', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('TypeScript', async () => {
    const programs = await documented('ts');
    expect(programs.map(({ document }) => document)).toEqual(
      expect.arrayContaining([
        'docs/how-to/use-the-sdks.md',
        'sdks/typescript/client/README.md',
        'sdks/typescript/client/src/client.ts',
      ]),
    );
    for (const program of programs) {
      const folder = await scratch.folder();
      const installed = path.join(folder, 'node_modules/@agentstate/client');
      await mkdir(installed, { recursive: true });
      for (const part of ['dist', 'package.json'])
        await cp(path.join(CLIENT, part), path.join(installed, part), { recursive: true });
      await expectOutput(scratch, program, folder, process.execPath);
    }
  }, 300_000);

  const python = async (): Promise<void> => {
    await run('bash', [path.join(ROOT, 'sdks/python/client/check.sh'), 'install']);
    const programs = await documented('python');
    expect(programs.map(({ document }) => document)).toEqual(
      expect.arrayContaining([
        'docs/how-to/use-the-sdks.md',
        'sdks/python/client/README.md',
        'sdks/python/client/src/agentstate/client.py',
      ]),
    );
    for (const program of programs) await expectOutput(scratch, program, await scratch.folder(), PYTHON);
  };
  if (hasPython) test('Python', python, 300_000);
  else test.skip('left out: no Python 3 with venv here (Debian: python3-venv)', python);
});

async function documented(language: DocumentedProgram['language']): Promise<readonly ProgramInDocument[]> {
  const documents = ['README.md', 'sdks/typescript/client/README.md', 'sdks/python/client/README.md'];
  for (const folder of ['docs', 'sdks/typescript/client/src', 'sdks/python/client/src/agentstate']) {
    const files = await readdir(path.join(ROOT, folder), { recursive: true });
    documents.push(...files.filter((file) => /\.(md|ts|py)$/.test(file)).map((file) => `${folder}/${file}`));
  }
  // tools/adapters runs the programs that need a framework.
  return programsIn(
    documents.filter((document) => !/^docs\/(frameworks\/|how-to\/switch-to-)/.test(document)),
    language,
  );
}
