// Joins the compiled program and its packages in dist/agentstate.js, and stores V8's compiled code next to it. A node
// then starts in half the time; see docs/adr/0090-one-file-to-start.md.
import { spawn } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { build } from 'esbuild';
import { inRoot } from './root.mjs';

const require = createRequire(import.meta.url);

/** NestJS loads these packages only for features that the server doesn't use. They are not installed. */
const UNUSED = [
  '@nestjs/microservices',
  '@nestjs/websockets',
  '@nestjs/platform-express',
  'class-transformer',
];

/** Optional libraries have files of their own, so that only their users pay for their size. */
const OPTIONAL = {
  '#mcp': { out: 'agentstate-mcp', in: inRoot('dist/libs/mcp/src/index.js') },
  '#telemetry': { out: 'agentstate-telemetry', in: inRoot('dist/libs/telemetry/src/index.js') },
  '#nats': { out: 'agentstate-nats', in: inRoot('dist/libs/nats/src/index.js') },
  '@aws-sdk/client-s3': { out: 'agentstate-s3', in: require.resolve('@aws-sdk/client-s3') },
};

const smallProgram = {
  name: 'small-program',
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: new RegExp(`^(${Object.keys(OPTIONAL).join('|')})$`) }, ({ path: name }) => ({
      path: `./${OPTIONAL[name].out}.js`,
      external: true,
    }));
    // class-validator loads these tables for `@IsPhoneNumber`, which no request has.
    onLoad({ filter: /[\\/]libphonenumber-js[\\/]/ }, () => ({ contents: '' }));
  },
};

await build({
  entryPoints: [
    { out: 'agentstate', in: inRoot('dist/apps/cli/src/main.js') },
    { out: 'write-worker', in: inRoot('dist/libs/storage/src/write-worker.js') },
    { out: 'search-worker', in: inRoot('dist/libs/search/src/search-worker.js') },
    ...Object.values(OPTIONAL),
  ],
  outdir: inRoot('dist'),
  plugins: [smallProgram],
  bundle: true,
  platform: 'node',
  target: 'node20',
  // V8 can't evaluate import() in stored code.
  supported: { 'dynamic-import': false },
  // Without keepNames, which wraps every closure that a request creates: it made reads a quarter slower.
  // Finds its native module next to its own files.
  external: ['@harperfast/rocksdb-js', '@fastify/view', ...UNUSED],
  logLevel: 'warning',
});

// bin/agentstate reads the file as Latin-1, which takes half the memory and a fraction of the time of UTF-8. esbuild has
// escaped all other characters, except in comments and regular expressions.
const bundle = inRoot('dist/agentstate.js');
const escaped = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
writeFileSync(bundle, readFileSync(bundle, 'utf8').replace(/[\u0080-\uffff]/g, escaped));

// The stored code includes the functions that ran, so start a node once. It is valid for these V8 flags only.
const program = inRoot('bin/agentstate');
const flags = readFileSync(program, 'utf8')
  .split('\n')[0]
  .match(/--[a-z][a-z-]*=\S+/g);
const keepCode = require.resolve('./keep-code.cjs');
const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-build-'));
const node = spawn(process.execPath, [...flags, '--require', keepCode, program, 'serve'], {
  env: {
    ...process.env,
    DEV_MODE: 'true',
    OTEL_SDK_DISABLED: 'true',
    SHARDS: '1',
    HTTP_PORT: '0',
    ADMIN_PORT: '0',
    DATA_DIR: path.join(folder, 'data'),
  },
  stdio: ['ignore', 'pipe', 'inherit'],
});
const ended = new Promise((resolve) => node.on('close', resolve));
const lines = [];
for await (const line of createInterface({ input: node.stdout })) {
  lines.push(line);
  if (line.includes('agentstate is serving')) node.kill('SIGTERM');
}
process.exitCode = await ended;
if (process.exitCode === 0) chmodSync(inRoot('dist/agentstate.js.cache'), 0o644);
else console.error(lines.join('\n'));
rmSync(folder, { recursive: true, force: true });
