import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Failure } from './failure.mjs';
import { inRoot } from './root.mjs';
import { nodeStep, report } from './step.mjs';

const STAMP = 'dist/.sources';
/** The programs are compiled into dist/. The TypeScript SDK has its own dist/, which its npm package contains. */
const SDK = { label: 'build SDK', args: ['sdks/typescript/client/build.mjs'] };
const SERVER = compilation('build', 'tsconfig.build.json');
const SERVER_ALONE = compilation('build', 'tsconfig.program.json');
const SOAK = compilation('build soak', 'e2e/soak');
const CONSOLE = { label: 'console', args: ['apps/console/build.mjs'] };
const BUNDLE = { label: 'bundle', args: ['tools/runner/bundle.mjs'] };
const STORED_CODE = { label: 'stored code', args: ['tools/runner/store-code.mjs'] };
const ADAPTERS = { label: 'adapters', args: ['sdks/typescript/build-adapters.mjs'] };
const TARBALLS = { label: 'pack SDKs', args: ['tools/runner/pack-sdks.mjs'] };
/** Folders that the build compiles, and single files that affect its output. */
const SOURCE_FOLDERS = ['apps', 'libs', 'sdks/typescript', 'bench', 'tools'];
const SOURCE_FILES = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];

/** Builds when the sources differ from those of the last complete build. */
export async function buildIfNeeded() {
  if (lastBuild() !== sourceHash()) await build();
}

/** Builds only dist/program, for the server's packages, unless a complete build is up to date. */
export async function buildProgram() {
  if (lastBuild() === sourceHash()) return;
  rmSync(inRoot(STAMP), { force: true });
  await inTurn(CONSOLE, SERVER_ALONE, BUNDLE);
}

/** Builds only the TypeScript client and the adapters, unless a complete build is up to date. */
export async function buildSdks() {
  if (lastBuild() === sourceHash()) return;
  rmSync(inRoot(STAMP), { force: true });
  await inTurn(SDK, ADAPTERS, TARBALLS);
}

/** Builds from nothing. */
export async function rebuild() {
  rmSync(inRoot('dist'), { recursive: true, force: true });
  await build();
}

/** Builds the soak test, which a build of the programs leaves out. */
export async function buildSoak() {
  await run(SOAK);
}

async function build() {
  // An incremental build skips files that the last one wrote. Without the stamp, some of them may be missing.
  if (lastBuild() === undefined) rmSync(inRoot('dist'), { recursive: true, force: true });
  const hash = sourceHash();
  rmSync(inRoot(STAMP), { force: true });
  await Promise.all([inTurn(CONSOLE, SERVER, BUNDLE), buildSdks()]);
  if (process.platform !== 'win32') await run(STORED_CODE);
  for (const folder of SOURCE_FOLDERS) removeOrphans(`dist/${folder}`);
  writeFileSync(inRoot(STAMP), hash);
}

/**
 * A step that compiles without checking the types, which `npm run check` does.
 * @param {string} label
 * @param {string} project
 * @returns {{label: string, args: string[]}}
 */
function compilation(label, project) {
  return { label, args: ['node_modules/typescript/bin/tsc', '-p', project, '--noCheck'] };
}

/** @param {...{label: string, args: string[]}} steps */
async function inTurn(...steps) {
  for (const one of steps) await run(one);
}

async function run({ label, args }) {
  const { code, output, took } = await nodeStep(label, args);
  report(label, code === 0, took);
  if (code !== 0) throw new Failure(`The step "${label}" failed:\n${output.trim()}`);
  process.stderr.write(output);
}

function lastBuild() {
  return existsSync(inRoot(STAMP)) ? readFileSync(inRoot(STAMP), 'utf8') : undefined;
}

function sourceHash() {
  const hash = createHash('sha256');
  for (const file of [...SOURCE_FILES, ...SOURCE_FOLDERS.flatMap((folder) => sourcesUnder(folder))]) {
    hash
      .update(`${file}\0`)
      .update(readFileSync(inRoot(file)))
      .update('\0');
  }
  return hash.digest('hex');
}

/** Specs are not compiled, so that changing one does not cost a build. */
const isSource = (name) => /\.(tsx?|mjs|json|css|html|svg|txt)$/.test(name) && !name.endsWith('.spec.ts');

function sourcesUnder(folder) {
  if (!existsSync(inRoot(folder))) return [];
  return readdirSync(inRoot(folder), { withFileTypes: true })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const file = path.posix.join(folder, entry.name);
      if (entry.isDirectory()) return ['node_modules', 'dist'].includes(entry.name) ? [] : sourcesUnder(file);
      return entry.isFile() && isSource(entry.name) ? [file] : [];
    });
}

/** An incremental build leaves the output of deleted sources behind, where it would still be found and run. */
function removeOrphans(folder) {
  for (const entry of readdirSync(inRoot(folder), { withFileTypes: true })) {
    const file = path.posix.join(folder, entry.name);
    if (entry.isDirectory()) removeOrphans(file);
    const source = file.replace(/^dist\//, '').replace(/\.js(\.map)?$/, '.ts');
    if (/\.js(\.map)?$/.test(file) && !existsSync(inRoot(source))) rmSync(inRoot(file));
  }
}
