import { readFileSync } from 'node:fs';
import { cp, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';
import { testConversation } from './conversation';
import { testCopies } from './copies';
import { ownPrograms } from './documents';
import { adapters, DEADLINE_MS, NPM_INSTALL, Project, ROOT, runningChecks, staticChecks } from './project';
import { Repository } from './repository';

const SDKS = path.join(ROOT, 'sdks/typescript');
const OLDEST_NODE = '20.19.0';
const NEWEST_NODE = '26.15.1';
const TEST_TOOLS = ['vitest@4.1.12', '@types/node@20.19.43'];
const NODE_PACKAGE = `node-${process.platform}-${process.arch}`.replace('darwin-arm64', 'bin-darwin-arm64');

interface Manifest {
  readonly name: string;
  readonly peerDependencies: Readonly<Record<string, string>>;
  readonly devDependencies: Readonly<Record<string, string>>;
}

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const repository = new Repository(scratch);
let tools: Project;
const node = (version: string): string => tools.path(`node_modules/node-${version}/bin/node`);

beforeAll(async () => {
  tools = await Project.create(scratch, 'node');
  await tools.prepare(async () => {
    await resetManifest(tools);
    const nodes = [OLDEST_NODE, NEWEST_NODE].map(
      (version) => `node-${version}@npm:${NODE_PACKAGE}@${version}`,
    );
    await tools.run('npm', [...NPM_INSTALL, '--no-bin-links', ...nodes]);
  });
});
afterAll(() => scratch.clear());

/** Installs a package into an empty folder as its guide says. */
async function installFromGit(name: string, guide: string): Promise<void> {
  const empty = await Project.temporary(scratch);
  await repository.install(empty, guide, 'ts', node(NEWEST_NODE));
  await load(empty, name, NEWEST_NODE);
}

const load = (project: Project, name: string, version: string): Promise<string> =>
  project.run(node(version), ['--eval', `require('${name}'); import('${name}');`]);

runningChecks(() => {
  test('README: TypeScript', () => repository.followReadme('TypeScript'));
  test('the client installs from git', () => installFromGit('@agentstate/client', 'how-to/use-the-sdks'));
});

/**
 * Goal: every adapter works as published. Method: install its tarball into empty projects, and run its checks there.
 */
describe.each(adapters('ts'))('typescript/%s', (adapter) => {
  const source = path.join(SDKS, adapter);
  const manifest = JSON.parse(readFileSync(path.join(source, 'package.json'), 'utf8')) as Manifest;
  const pinned = Object.entries(manifest.devDependencies);
  let project: Project;

  /** Installs the adapter with only its peers, and loads it in both module formats. */
  async function install(empty: Project, version: string): Promise<void> {
    await resetManifest(empty);
    const packed = await tools.run('npm', ['pack', '--silent', path.join(SDKS, 'client'), source]);
    const tarballs = packed
      .trim()
      .split('\n')
      .map((file) => tools.path(file));
    const peers = pinned.filter(([name]) => name in manifest.peerDependencies).map((pin) => pin.join('@'));
    const PATH = `${path.dirname(node(version))}${path.delimiter}${process.env['PATH']}`;
    await empty.run('npm', [...NPM_INSTALL, ...tarballs, ...peers], { PATH });
    await load(empty, manifest.name, version);
  }

  beforeAll(async () => {
    project = await Project.create(scratch, `${adapter}-node-${OLDEST_NODE}`);
    await project.prepare(async () => {
      await install(project, OLDEST_NODE);
      await project.run('npm', [...NPM_INSTALL, ...TEST_TOOLS, ...pinned.map((pin) => pin.join('@'))]);
    });
    for (const folder of ['src', 'test']) {
      await rm(project.path(folder), { recursive: true, force: true });
      await cp(path.join(source, folder), project.path(folder), { recursive: true, dereference: true });
    }
    await cp(path.join(SDKS, 'tsconfig.adapter.json'), project.path('tsconfig.json'));
  });

  staticChecks(() => {
    test('types', async () => {
      await writeFile(
        project.path('tsconfig.source.json'),
        '{"extends":"./tsconfig.json","include":["src"]}',
      );
      await project.run(path.join(ROOT, 'node_modules/.bin/tsc'), ['-p', 'tsconfig.source.json']);
    });

    test('lint', async () => {
      await project.run(path.join(ROOT, 'node_modules/.bin/eslint'), [
        `--config=${path.join(ROOT, 'eslint.config.mjs')}`,
        `--parser-options=${JSON.stringify({ tsconfigRootDir: project.folder })}`,
        ...['--max-warnings=0', 'src', 'test'],
      ]);
    });
  });

  runningChecks(() => {
    testConversation(scratch, adapter, 'mjs', () => [project, node(OLDEST_NODE)]);
    testCopies(scratch, adapter, 'mjs', () => [project, node(OLDEST_NODE)]);

    test(`tests on Node ${OLDEST_NODE}`, async () => {
      const options = [
        '--globals',
        '--dir=test',
        '--reporter=dot',
        '--testTimeout=240000',
        '--hookTimeout=240000',
      ];
      await project.runTests(node(OLDEST_NODE), ['node_modules/vitest/vitest.mjs', 'run', ...options]);
    });

    test(`installation from git on Node ${NEWEST_NODE}`, () =>
      installFromGit(manifest.name, `frameworks/${adapter}`));

    test.each([OLDEST_NODE, NEWEST_NODE])('documents on Node %s', async (version) =>
      project.runPrograms(await ownPrograms(adapter, 'ts'), node(version)),
    );
  });
});

async function resetManifest(project: Project): Promise<void> {
  await writeFile(project.path('package.json'), '{"private":true,"type":"module"}');
}
