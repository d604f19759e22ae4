// Writes dist/program: everything that `bin/agentstate` needs, without node_modules. See
// docs/adr/0090-one-file-to-start.md.
import { hash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { build } from 'esbuild';
import ts from 'typescript';
import { bundledPackages, componentOf } from '../sbom/components.mjs';
import { writeNoticesAndSbom } from '../sbom/documents.mjs';
import { inRoot, ROOT } from './root.mjs';

const require = createRequire(import.meta.url);
const inProgram = (...parts) => inRoot('dist/program', ...parts);

/** NestJS loads these packages only for features that the server doesn't use. They are not installed. */
const UNUSED = [
  '@nestjs/microservices',
  '@nestjs/websockets',
  '@nestjs/platform-express',
  'class-transformer',
  '@fastify/view',
];

/** Optional libraries have files of their own, so that only their users pay for their size. */
const SEPARATE = {
  // The threads share this one. It loads its native module from ../build/Release.
  '@harperfast/rocksdb-js': { out: 'rocksdb/lib/index', in: require.resolve('@harperfast/rocksdb-js') },
  '#mcp': { out: 'agentstate-mcp', in: inRoot('dist/libs/mcp/src/index.js') },
  '#telemetry': { out: 'agentstate-telemetry', in: inRoot('dist/libs/telemetry/src/index.js') },
  '#nats': { out: 'agentstate-nats', in: inRoot('dist/libs/nats/src/index.js') },
  '@aws-sdk/client-s3': { out: 'agentstate-s3', in: require.resolve('@aws-sdk/client-s3') },
};

/** The files that the page at /docs loads. */
const SWAGGER_FILES = /^(swagger-ui(-bundle\.js|-standalone-preset\.js|\.css)|favicon-.*)$/;

const smallProgram = {
  name: 'small-program',
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: new RegExp(`^(${Object.keys(SEPARATE).join('|')})$`) }, ({ path: name }) => ({
      path: `./${SEPARATE[name].out}.js`,
      external: true,
    }));
    // class-validator loads these tables for `@IsPhoneNumber`, which no request has. The empty module has no path in
    // node_modules, so the SBOM doesn't list the package.
    onResolve({ filter: /^libphonenumber-js(\/|$)/ }, ({ path: name }) => ({
      path: name,
      namespace: 'empty',
    }));
    onLoad({ filter: /./, namespace: 'empty' }, () => ({ contents: '' }));
    onLoad({ filter: /[\\/]swagger-ui-dist[\\/]absolute-path\.js$/ }, () => ({
      contents: "module.exports = () => require('node:path').join(__dirname, 'swagger-ui');",
    }));
  },
};

const OPTIONS = {
  absWorkingDir: ROOT,
  metafile: true,
  outdir: inProgram(),
  bundle: true,
  platform: 'node',
  target: 'node20',
  // V8 can't evaluate import() in stored code.
  supported: { 'dynamic-import': false },
  // Without keepNames, which wraps every closure that a request creates: it made reads a quarter slower.
  // The RocksDB package works without the native part of its encoder.
  external: ['msgpackr-extract', ...UNUSED],
  logLevel: 'warning',
};

const builds = await Promise.all([
  build({
    ...OPTIONS,
    entryPoints: [{ out: 'agentstate', in: inRoot('dist/apps/cli/src/main.js') }],
    plugins: [smallProgram],
  }),
  build({
    ...OPTIONS,
    entryPoints: [
      { out: 'testing', in: inRoot('dist/apps/testing/src/main.js') },
      { out: 'write-worker', in: inRoot('dist/libs/storage/src/write-worker.js') },
      { out: 'search-worker', in: inRoot('dist/libs/search/src/search-worker.js') },
      ...Object.values(SEPARATE),
    ],
    plugins: [smallProgram],
  }),
]);

// bin/agentstate reads the file as Latin-1, which takes half the memory and a fraction of the time of UTF-8. esbuild has
// escaped all other characters, except in comments and regular expressions.
const bundle = inProgram('agentstate.js');
const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
writeFileSync(bundle, readFileSync(bundle, 'utf8').replace(/[\u0080-\uffff]/g, escaped));

const { name, version } = JSON.parse(readFileSync(inRoot('package.json'), 'utf8'));
const digest = hash('sha256', readFileSync(bundle)).slice(0, 16);
const imports = { '#write-worker': './write-worker.js', '#search-worker': './search-worker.js' };
writeFileSync(
  inProgram('package.json'),
  JSON.stringify({ version, build: digest, type: 'commonjs', imports }),
);
for (const file of readdirSync(inProgram())) if (file.endsWith('.cache')) rmSync(inProgram(file));

const testing = readFileSync(inRoot('apps/testing/src/main.ts'), 'utf8');
writeFileSync(inProgram('testing.d.ts'), ts.transpileDeclaration(testing, {}).outputText);

const metafiles = [
  ...builds.map(({ metafile }) => metafile),
  JSON.parse(readFileSync(inRoot('dist/console-metafile.json'), 'utf8')),
];
// The files that are copied below belong to packages that are also in the bundles.
const packages = bundledPackages(metafiles);
writeNoticesAndSbom(
  inProgram(),
  { name, version },
  packages.map((folder) => componentOf(inRoot(folder))),
);
// tools/packages checks their licenses and known vulnerabilities, and tools/release divides them among its packages.
writeFileSync(inRoot('dist/bundled-packages.json'), JSON.stringify(packages));
// tools/sbom searches the inputs for embedded packages.
writeFileSync(inRoot('dist/metafiles.json'), JSON.stringify(metafiles));

const swagger = inRoot('node_modules/swagger-ui-dist');
for (const file of readdirSync(swagger).filter((entry) => SWAGGER_FILES.test(entry)))
  cpSync(path.join(swagger, file), inProgram('swagger-ui', file));

// The RocksDB package selects the native module for this machine. A copy is replaced, not overwritten, because a running
// node has it mapped.
require('@harperfast/rocksdb-js');
const native = Object.keys(require.cache).find((file) => path.basename(file) === 'rocksdb-js.node');
const copy = inProgram('rocksdb/build/Release/rocksdb-js.node');
if (!existsSync(copy) || !readFileSync(copy).equals(readFileSync(native))) {
  rmSync(copy, { force: true });
  mkdirSync(path.dirname(copy), { recursive: true });
  cpSync(native, copy);
}
