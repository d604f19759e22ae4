// Builds the console into dist/program/console. apps/server/src/edge/console-files.ts serves the files.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';
import { inRoot, ROOT } from '../../tools/runner/root.mjs';
import { bundledPackages, componentOf } from '../../tools/sbom/components.mjs';
import { noticesOf } from '../../tools/sbom/documents.mjs';

const outdir = inRoot('dist/program/console');

rmSync(outdir, { recursive: true, force: true });
const { metafile } = await build({
  absWorkingDir: ROOT,
  entryPoints: [
    { in: 'apps/console/src/main.tsx', out: 'console' },
    { in: 'apps/console/src/style.css', out: 'console' },
    { in: 'apps/console/src/index.html', out: 'index' },
    { in: 'apps/console/src/icon.svg', out: 'icon' },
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

const components = bundledPackages([metafile]).map((folder) => componentOf(inRoot(folder)));
writeFileSync(path.join(outdir, 'licenses.txt'), noticesOf(components));
// tools/runner/bundle.mjs adds these packages to the notices and the SBOM of the program.
writeFileSync(inRoot('dist/console-metafile.json'), JSON.stringify(metafile));

for (const output of Object.keys(metafile.outputs).filter((name) => /\.(js|css)$/.test(name))) {
  const file = inRoot(output);
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
}
