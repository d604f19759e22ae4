// Builds the package twice, for `import` and for `require`, each with its own types. The compilation excludes Node's
// types, so that the code also runs in browsers and on edge runtimes. Only `node.ts` needs a file system.
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const here = path.dirname(fileURLToPath(import.meta.url));
const compiler = createRequire(import.meta.url).resolve('typescript/bin/tsc');

rmSync(path.join(here, 'dist'), { recursive: true, force: true });
for (const [kind, type] of [
  ['esm', 'module'],
  ['cjs', 'commonjs'],
]) {
  const { status } = spawnSync(process.execPath, [compiler, '-p', path.join(here, `tsconfig.${kind}.json`)], {
    stdio: 'inherit',
  });
  if (status !== 0) process.exit(status ?? 1);
  mkdirSync(path.join(here, 'dist', kind), { recursive: true });
  writeFileSync(path.join(here, 'dist', kind, 'package.json'), `${JSON.stringify({ type })}\n`);
}
copyFileSync(path.join(here, '../../../LICENSE'), path.join(here, 'dist/LICENSE'));
// Marks a complete build. The package's own .npmignore is a link to this file: without a build, `npm pack` can't read it
// and fails instead of packing nothing, even if scripts are disabled.
writeFileSync(path.join(here, 'dist/.npmignore'), '');
