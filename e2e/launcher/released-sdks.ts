import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { buildSync } from 'esbuild';

const ROOT = path.join(__dirname, '../..');
const SOURCES = ['sdks/python/client/src', 'sdks/typescript/client/src'];

export const COMMIT_OF_0_3 = 'dc83001d';

/** A shallow clone and a source archive lack the commits of earlier releases. */
export function hasCommit(commit: string): boolean {
  return spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status === 0;
}

/** Puts the clients of a commit into a folder, with today's scripted workers. Returns its folder `sdks`. */
export function unpackSdks(commit: string, folder: string): string {
  const sdks = path.join(folder, 'sdks');
  execFileSync('git', ['archive', '--output', path.join(folder, 'sdks.tar'), commit, ...SOURCES], {
    cwd: ROOT,
  });
  execFileSync('tar', ['-xf', 'sdks.tar'], { cwd: folder });
  cpSync(path.join(ROOT, 'sdks/runs'), path.join(sdks, 'runs'), { recursive: true });
  buildSync({
    entryPoints: [path.join(sdks, 'typescript/client/src/index.ts')],
    outfile: path.join(folder, 'client.mjs'),
    bundle: true,
    keepNames: true,
    format: 'esm',
    platform: 'node',
  });
  writeFileSync(
    path.join(folder, 'package.json'),
    JSON.stringify({ imports: { '#client': './client.mjs' } }),
  );
  return sdks;
}
