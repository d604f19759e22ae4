import { cp, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';
import { ownPrograms } from './documents';
import { installNode, load, pinsOf, resetManifest, SDKS } from './node-environment';
import { adapters, DEADLINE_MS, NPM_INSTALL, OMITTED_FILES, Project, ROOT } from './project';

const OLDEST_NODE = '20.19.0';
const TEST_TOOLS = ['vitest@4.1.12', '@types/node@20.19.43'];
const VITEST = [
  ...['node_modules/vitest/vitest.mjs', 'run', '--globals', '--dir=test'],
  ...['--reporter=dot', '--reporter=junit', '--testTimeout=240000', '--hookTimeout=240000'],
  ...OMITTED_FILES.map((pattern) => `--exclude=**/${pattern}.spec.ts`),
];

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
let node: string;
beforeAll(async () => {
  node = await installNode(scratch, OLDEST_NODE);
});
afterAll(() => scratch.clear());

/**
 * Goal: every adapter works as published. Method: install its tarball into an empty project, and run its checks there on the
 * oldest Node.
 */
describe.each(adapters('ts'))('typescript/%s', (adapter) => {
  const source = path.join(SDKS, adapter);
  let project: Project;

  beforeAll(async () => {
    project = await Project.create(scratch, `${adapter}-node-${OLDEST_NODE}`);
    await project.prepare(async () => {
      await resetManifest(project);
      const packed = await project.run('npm', ['pack', '--silent', path.join(SDKS, 'client'), source]);
      const tarballs = packed.trim().split('\n');
      const PATH = `${path.dirname(node)}${path.delimiter}${process.env['PATH']}`;
      // The adapter must load with only its peers.
      await project.run('npm', [...NPM_INSTALL, ...tarballs, ...pinsOf(adapter, 'peerDependencies')], {
        PATH,
      });
      await load(project, node, adapter);
      await project.run('npm', [...NPM_INSTALL, ...TEST_TOOLS, ...pinsOf(adapter, 'devDependencies')]);
    });
    for (const folder of ['src', 'test']) {
      await rm(project.path(folder), { recursive: true, force: true });
      await cp(path.join(source, folder), project.path(folder), { recursive: true, dereference: true });
    }
    await cp(path.join(SDKS, 'tsconfig.adapter.json'), project.path('tsconfig.json'));
  });

  test('types', async () => {
    await writeFile(project.path('tsconfig.source.json'), '{"extends":"./tsconfig.json","include":["src"]}');
    await project.run(path.join(ROOT, 'node_modules/.bin/tsc'), ['-p', 'tsconfig.source.json']);
  });

  test('lint', async () => {
    await project.run(path.join(ROOT, 'node_modules/.bin/eslint'), [
      `--config=${path.join(ROOT, 'eslint.config.mjs')}`,
      `--parser-options=${JSON.stringify({ tsconfigRootDir: project.folder })}`,
      ...['--max-warnings=0', 'src', 'test'],
    ]);
  });

  test('tests', () => project.runTests(node, [...VITEST, `--outputFile=${project.report}`]));

  test('documents', async () => project.runPrograms(await ownPrograms(adapter, 'ts'), node));
});
