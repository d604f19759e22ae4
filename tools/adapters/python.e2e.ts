import { readdir } from 'node:fs/promises';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';
import { moduleOf, otherPrograms, ownPrograms } from './documents';
import { adapters, DEADLINE_MS, OMITTED_FILES, Project } from './project';
import { interpreter, pinsOf, PYTHON, SDKS, SUPPORTED, uv } from './python-environment';

const TEST_TOOLS = ['pytest==9.2.0', 'pytest-asyncio==1.5.0', 'mypy==2.5.0'];
const PYTEST = [
  ...['-m', 'pytest', '--quiet', '--tb=short', '--asyncio-mode=auto'],
  '--override-ini=asyncio_default_fixture_loop_scope=function',
  ...OMITTED_FILES.map((pattern) => `--ignore-glob=${SDKS}/*/test_${pattern}.py`),
];
const NEWEST = SUPPORTED.map(interpreter).findLast(Boolean) ?? 'python3';

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
let clientWheel: string | undefined;
afterAll(() => scratch.clear());

/** Builds the wheel from the source distribution, as a release does. */
async function buildWheel(name: string): Promise<string> {
  const output = await Project.temporary(scratch);
  await uv(output, 'build', '--python', NEWEST, '--out-dir', output.folder, path.join(SDKS, name));
  return output.path((await readdir(output.folder)).find((file) => file.endsWith('.whl')) ?? '');
}

/**
 * Goal: every adapter works as published. Method: install its wheel into an empty environment of the newest Python, and run
 * its checks there.
 */
describe.each(adapters('python'))('python/%s', (adapter) => {
  const source = path.join(SDKS, adapter);
  let project: Project;

  beforeAll(async () => {
    project = await Project.create(scratch, `${adapter}-wheel`);
    await project.prepare(async () => {
      clientWheel ??= await buildWheel('client');
      await uv(project, 'venv', '--allow-existing', '--python', NEWEST);
      // The adapter must load with only its declared dependencies.
      await uv(
        project,
        'pip',
        'install',
        '--constraints',
        pinsOf(adapter),
        clientWheel,
        await buildWheel(adapter),
      );
      await project.run(PYTHON, ['-c', `import ${moduleOf(adapter)}`]);
      await uv(project, 'pip', 'install', '--requirements', pinsOf(adapter), ...TEST_TOOLS);
    });
  });

  test('types', async () => {
    await project.run(PYTHON, ['-m', 'mypy', `--config-file=${source}/pyproject.toml`, `${source}/src`]);
  });

  test('tests', () =>
    project.runTests(PYTHON, [...PYTEST, `--junitxml=${project.report}`, `${source}/tests`], {
      PYTHONPATH: path.join(SDKS, 'testkit'),
    }));

  test('documents', async () => {
    const programs = [...(await ownPrograms(adapter, 'python')), ...(await otherPrograms(adapter))];
    await project.runPrograms(programs, project.path(PYTHON));
  });
});
