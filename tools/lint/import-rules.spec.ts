import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';

// Goal: the rules for imports report violations and nothing else. Method: apply them to a small artificial project.

const ROOT = path.join(__dirname, '../..');
const LIBRARIES = ['contracts', 'codec', 'raft', 'state-machine', 'wal', 'storage', 'replication', 'testkit'];

const REPORTED = [
  ['libs/contracts/src/a.ts', "import { x } from '#raft';", 'lower-layers-only'],
  ['libs/raft/src/a.ts', "import type { x } from '#state-machine';", 'lower-layers-only'],
  ['libs/raft/src/b.ts', "import { x } from '../../contracts/src/inner';", 'lower-layers-only'],
  ['libs/raft/src/a.spec.ts', "import { x } from '#wal';", 'lower-layers-only'],
  ['libs/wal/src/a.ts', "import { x } from '#storage';", 'lower-layers-only'],
  ['libs/wal/src/b.ts', "import { x } from '#raft/src/inner';", 'lower-layers-only'],
  ['libs/watch/src/a.ts', "const x = await import('#replication');", 'lower-layers-only'],
  ['libs/replication/src/a.ts', "let x: import('#wal').X;", 'lower-layers-only'],
  ['libs/novel/src/a.ts', "import { x } from '#contracts';", 'lower-layers-only'],
  ['sdks/typescript/client/src/a.ts', "import { x } from '#contracts';", 'lower-layers-only'],
  ['libs/raft/src/c.ts', "import fs from 'node:fs';", 'core-is-pure'],
  ['libs/codec/src/a.ts', "import { x } from 'fast-jwt';", 'core-is-pure'],
  ['libs/replication/src/b.ts', "import { Injectable } from '@nestjs/common';", 'nest-stays-in-apps'],
  ['libs/wal/src/c.ts', "export * from '#testkit';", 'testkit-is-for-tests'],
  ['apps/server/src/a.ts', "import { x } from '#testkit';", 'testkit-is-for-tests'],
  ['libs/replication/src/group/a.ts', "import type { x } from '../node/inner';", 'lower-tiers-only'],
  ['apps/cli/src/a.ts', "import { x } from '../../server/src/api/inner';", 'programs-import-libraries-only'],
  ['apps/server/src/b.ts', "const x = require('#nothing');", 'programs-import-libraries-only'],
  ['apps/server/src/c.ts', "import { x } from '#client';", 'server-is-no-client'],
  ['apps/console/src/a.ts', "import { x } from '#contracts';", 'console-is-a-client'],
  ['apps/server/src/auth/a.ts', "import { x } from '../api/inner';", 'api-is-on-top'],
  ['tools/a.ts', "import { x } from '../e2e/inner';", 'shared-code-is-in-tools'],
  ['bench/a.ts', "import { x } from '../e2e/inner';", 'shared-code-is-in-tools'],
  ['libs/wal/src/one.ts', "import type { x } from './two';", 'no-circle-of-files'],
];
const ALLOWED = [
  ['libs/wal/src/two.ts', "import { x } from './one';"],
  ['libs/raft/src/d.ts', "import { x } from '#contracts';"],
  ['libs/raft/src/b.spec.ts', "import { x } from '#testkit'; import fs from 'node:fs';"],
  ['libs/wal/src/d.ts', "import { x } from '#replication'; import fs from 'node:fs';"],
  ['apps/cli/src/b.ts', "import { x } from '#client'; await import('../../server/src/run.js');"],
  ['apps/server/src/d.ts', "import { Injectable } from '@nestjs/common'; import { x } from '#wal';"],
  ['e2e/a.ts', "import { x } from './inner';"],
  // No file imports itself through others, but the two folders do.
  ['libs/state-machine/src/rows/a.ts', "import type { x } from '../query/inner';"],
  ['libs/state-machine/src/query/a.ts', "import { x } from '../rows/inner';"],
  ['libs/replication/src/node/a.spec.ts', "import { x } from '../group/a';"],
];
const EMPTY = [
  ...LIBRARIES.map((lib) => `libs/${lib}/src/index.ts`),
  'sdks/typescript/client/src/index.ts',
  'apps/server/src/run.ts',
  ...['libs/contracts/src', 'libs/replication/src/node', 'apps/server/src/api', 'e2e'].map(
    (to) => `${to}/inner.ts`,
  ),
  ...['rows', 'query'].map((folder) => `libs/state-machine/src/${folder}/inner.ts`),
];

let project: string;
beforeAll(() => {
  project = mkdtempSync(path.join(os.tmpdir(), 'agentstate-imports-'));
  for (const [file = '', text = ''] of [...REPORTED, ...ALLOWED, ...EMPTY.map((file) => [file])]) {
    mkdirSync(path.dirname(path.join(project, file)), { recursive: true });
    writeFileSync(path.join(project, file), text);
  }
  for (const file of ['tools/lint/imports.cjs', 'tools/lint/folders.cjs', 'tsconfig.json'])
    cpSync(path.join(ROOT, file), path.join(project, file));
  symlinkSync(path.join(ROOT, 'node_modules'), path.join(project, 'node_modules'));
});
afterAll(() => rmSync(project, { recursive: true }));

function violations(config: string): string[] {
  const args = [
    '--config',
    config,
    '--output-type',
    'json',
    'apps',
    'libs',
    'sdks',
    'bench',
    'e2e',
    'tools/a.ts',
  ];
  const { stdout } = spawnSync('node_modules/.bin/depcruise', args, { cwd: project, encoding: 'utf8' });
  const { summary } = JSON.parse(stdout) as {
    summary: { violations: { from: string; rule: { name: string } }[] };
  };
  return summary.violations.map(({ from, rule }) => `${from} ${rule.name}`).sort();
}

test('imports that violate a layer, a tier or the order of files are reported', () => {
  expect(violations('tools/lint/imports.cjs')).toEqual(
    REPORTED.map(([file, , rule]) => `${file} ${rule}`).sort(),
  );
});

test('folders that import each other are reported', () => {
  expect(violations('tools/lint/folders.cjs')).toEqual(
    ['query', 'rows'].map((folder) => `libs/state-machine/src/${folder} no-circle-of-folders`),
  );
});
