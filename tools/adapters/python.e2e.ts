import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';
import { testConversation } from './conversation';
import { testCopies } from './copies';
import { moduleOf, otherPrograms, ownPrograms } from './documents';
import { Repository } from './repository';
import { adapters, DEADLINE_MS, Project, ROOT, runningChecks, staticChecks } from './project';

const SDKS = path.join(ROOT, 'sdks/python');
const SUPPORTED = ['3.10', '3.11', '3.12', '3.13', '3.14'];
/** uv installs a framework in seconds; pip takes about a minute for each project. */
const UV = 'uv==0.13.15';
const TEST_TOOLS = ['pytest==9.2.0', 'pytest-asyncio==1.5.0', 'mypy==2.5.0'];
const PYTEST = [
  ...['-m', 'pytest', '--quiet', '--tb=short', '--asyncio-mode=auto'],
  '--override-ini=asyncio_default_fixture_loop_scope=function',
];
const PYTHON = '.venv/bin/python';

interface Interpreter {
  readonly version: string;
  readonly program: string;
}

/** The supported versions that PATH or pyenv provides, oldest first. */
const installed = SUPPORTED.flatMap((version): Interpreter[] => {
  const env = { ...process.env, PYENV_VERSION: version };
  const script = 'import ensurepip, sys, venv; print(sys.executable)';
  const { status, stdout } = spawnSync(`python${version}`, ['-c', script], { env, encoding: 'utf8' });
  return status === 0 ? [{ version, program: stdout.trim() }] : [];
});

jest.setTimeout(DEADLINE_MS);
const last = installed.at(-1);
if (last) describeAdapters(last);
else test.skip('left out: no Python 3 with venv here (Debian: python3-venv)', () => {});

/**
 * Goal: every adapter works as published. Method: install it into two empty environments, and run its checks there: as a
 * wheel on the newest Python, and from a git URL on the oldest Python that it supports.
 */
function describeAdapters(newest: Interpreter): void {
  const scratch = new Scratch();
  let tools: Project;
  let clientWheel: string | undefined;
  const repository = new Repository(scratch);

  const uv = (project: Project, ...args: string[]): Promise<string> =>
    project.run(tools.path('.venv/bin/uv'), args, { VIRTUAL_ENV: project.path('.venv') });

  /** Builds the wheel from the source distribution, as a release does. */
  async function buildWheel(name: string): Promise<string> {
    const folder = await scratch.folder();
    await uv(tools, 'build', '--python', newest.program, '--out-dir', folder, path.join(SDKS, name));
    return path.join(folder, (await readdir(folder)).find((file) => file.endsWith('.whl')) ?? '');
  }

  beforeAll(async () => {
    tools = await Project.create(scratch, 'uv');
    await tools.prepare(async () => {
      if (!existsSync(tools.path('.venv/bin/uv'))) await tools.run(newest.program, ['-m', 'venv', '.venv']);
      await tools.run(PYTHON, ['-m', 'pip', 'install', UV]);
    });
  });
  afterAll(() => scratch.clear());

  runningChecks(() => {
    test('README: Python', () => repository.followReadme('Python'));

    test.each([
      ['how-to/use-the-sdks', 'agentstate', undefined],
      ['frameworks/deepagents', 'agentstate_langgraph, deepagents', 'langgraph/tests/requirements.txt'],
    ])('%s: installation from git', async (guide, module, pinned) => {
      const empty = await Project.temporary(scratch);
      await uv(empty, 'venv', '--seed', '--python', newest.program);
      if (pinned) await uv(empty, 'pip', 'install', '--requirements', path.join(SDKS, pinned));
      await repository.install(empty, guide, 'python', empty.path(PYTHON));
      await empty.run(PYTHON, ['-c', `import ${module}`]);
    });
  });

  describe.each(adapters('python'))('python/%s', (adapter) => {
    const source = path.join(SDKS, adapter);
    const manifest = path.join(source, 'pyproject.toml');
    const pinned = path.join(source, 'tests/requirements.txt');
    const minimum = /^requires-python = ">=([\d.]+)/m.exec(readFileSync(manifest, 'utf8'))?.[1] ?? '';
    const oldest =
      installed.find(({ version }) => SUPPORTED.indexOf(version) >= SUPPORTED.indexOf(minimum)) ?? newest;
    let project: Project;

    /** Installs the packages with only their declared dependencies. */
    async function install(empty: Project, { program }: Interpreter, packages: string[]): Promise<void> {
      await uv(empty, 'venv', '--allow-existing', '--seed', '--python', program);
      await uv(empty, 'pip', 'install', '--constraints', pinned, ...packages);
    }

    beforeAll(async () => {
      project = await Project.create(scratch, `${adapter}-wheel`);
      await project.prepare(async () => {
        clientWheel ??= await buildWheel('client');
        await install(project, newest, [clientWheel, await buildWheel(adapter)]);
        await uv(project, 'pip', 'install', '--requirements', pinned, ...TEST_TOOLS);
      });
    });

    staticChecks(() => {
      test('types', async () => {
        await project.run(PYTHON, ['-m', 'mypy', `--config-file=${manifest}`, path.join(source, 'src')]);
      });
    });

    runningChecks(() => {
      testConversation(scratch, adapter, 'py', () => [project, project.path(PYTHON)]);
      testCopies(scratch, adapter, 'py', () => [project, project.path(PYTHON)]);

      test(`tests of the wheel on Python ${newest.version}`, async () => {
        await project.runTests(PYTHON, [...PYTEST, path.join(source, 'tests')], {
          PYTHONPATH: path.join(SDKS, 'testkit'),
        });
        await project.runPrograms(await otherPrograms(adapter), project.path(PYTHON));
      });

      test(`installation from git and documents on Python ${oldest.version}`, async () => {
        const target = await Project.create(scratch, `${adapter}-git`);
        // This leaves the pinned dependencies, for which pip would take a minute.
        await install(target, oldest, [path.join(SDKS, 'client'), source]);
        await target.run(PYTHON, ['-c', `import ${moduleOf(adapter)}`]);
        await uv(target, 'pip', 'install', '--requirements', pinned);
        await uv(target, 'pip', 'uninstall', 'agentstate-client', `agentstate-${adapter}`);
        await repository.install(target, `frameworks/${adapter}`, 'python', target.path(PYTHON));
        await target.runPrograms(await ownPrograms(adapter, 'python'), target.path(PYTHON));
      });
    });
  });
}
