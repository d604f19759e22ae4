// Builds the console into dist/console. apps/server/src/http/console-files.ts serves the files.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import { build } from 'esbuild';

const inConsole = (...parts) => path.resolve(import.meta.dirname, ...parts);
const outdir = inConsole('../../dist/console');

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
  minify: true,
  format: 'esm',
  target: 'es2023',
  metafile: true,
  logLevel: 'warning',
});

// The image contains the code of these packages without their folders, so it needs their licenses.
const packages = new Set(
  Object.keys(metafile.inputs).flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []),
);
const licenses = [...packages].sort().map((folder) => {
  const read = (file) => readFileSync(inConsole(folder, file), 'utf8');
  const { name, version, license } = JSON.parse(read('package.json'));
  const files = readdirSync(inConsole(folder)).filter((file) => /^licen[cs]e/i.test(file));
  return [`${name} ${version} (${license})`, ...files.map(read)].join('\n\n');
});
writeFileSync(path.join(outdir, 'licenses.txt'), licenses.join('\n\n'));

for (const file of ['console.js', 'console.css'].map((name) => path.join(outdir, name))) {
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }));
}
