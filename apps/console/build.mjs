// Builds the console into dist/program/console. apps/server/src/edge/console-files.ts serves the files.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { bundledPackages, licensesOf } from '../../tools/runner/licenses.mjs';

const inConsole = (...parts) => path.resolve(import.meta.dirname, ...parts);
const outdir = inConsole('../../dist/program/console');

rmSync(outdir, { recursive: true, force: true });
const { metafile } = await build({
  absWorkingDir: inConsole(),
  entryPoints: [
    { in: 'src/main.tsx', out: 'console' },
    { in: 'src/style.css', out: 'console' },
    { in: 'src/index.html', out: 'index' },
    { in: 'src/icon.svg', out: 'icon' },
    { in: '@fontsource-variable/inter/files/inter-latin-wght-normal.woff2', out: 'inter' },
  ],
  loader: { '.html': 'copy', '.svg': 'copy', '.woff2': 'copy' },
  external: ['/ui/*'],
  outdir,
  bundle: true,
  splitting: true,
  chunkNames: 'chunks/[hash]',
  minify: true,
  format: 'esm',
  target: 'es2023',
  metafile: true,
  logLevel: 'warning',
});

writeFileSync(
  path.join(outdir, 'licenses.txt'),
  licensesOf(bundledPackages(metafile).map((folder) => inConsole(folder))),
);

for (const output of Object.keys(metafile.outputs).filter((name) => /\.(js|css)$/.test(name))) {
  const file = inConsole(output);
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
}
