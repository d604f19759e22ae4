import { cpSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { buildSync } from 'esbuild';
import type * as Sdk from '../../sdks/typescript/client/src';
import { unpackCommit } from './released-commits';

const ROOT = path.join(__dirname, '../..');
const SOURCES = ['sdks/python/client/src', 'sdks/typescript/client/src'];

/** Puts the clients of a commit into a folder, with today's scripted workers. Returns its folder `sdks`. */
export function unpackSdks(commit: string, folder: string): string {
  const sdks = path.join(folder, 'sdks');
  unpackCommit(commit, folder, SOURCES);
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

/** Loads the TypeScript client of `unpackSdks` into this process. It lacks the later parts of its type. */
export function importClient(sdks: string): Promise<typeof Sdk> {
  return import(path.join(sdks, 'typescript/client/src/index.ts')) as Promise<typeof Sdk>;
}
