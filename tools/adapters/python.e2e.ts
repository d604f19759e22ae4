import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';
import { adapters, DEADLINE_MS, Project, ROOT, runningChecks, staticChecks } from './project';

const SDKS = path.join(ROOT, 'sdks/python');
const SUPPORTED = ['3.10', '3.11', '3.12', '3.13', '3.14'];
/** uv installs a framework in seconds; pip takes about a minute for each project. */
const UV = 'uv==0.13.15';
const TEST_TOOLS = ['pytest==9.2.0', 'pytest-asyncio==1.5.0', 'mypy==2.5.0'];
const ASYNCIO = ['--asyncio-mode=auto', '--override-ini=asyncio_default_fixture_loop_scope=function'];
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
const [first, last] = [installed.at(0), installed.at(-1)];
if (first && last) describeAdapters(first, last);
else test.skip('left out: no Python 3 with venv here (Debian: python3-venv)', () => {});

/** Goal: every adapter works as published. Method: install its wheel into empty environments, and run its checks there. */
function describeAdapters(oldest: Interpreter, newest: Interpreter): void {
  const scratch = new Scratch();
  let tools: Project;
  beforeAll(async () => {
    tools = await Project.create(scratch, 'uv');
    await tools.run(newest.program, ['-m', 'venv', '.venv']);
    await tools.run(PYTHON, ['-m', 'pip', 'install', UV]);
  });
  afterAll(() => scratch.clear());

  describe.each(adapters('python'))('python/%s', (adapter) => {
    const source = path.join(SDKS, adapter);
    const tests = path.join(source, 'tests');
    let project: Project;

    /** Installs and imports the adapter with only its declared dependencies, then adds those of its tests. */
    async function install({ version, program }: Interpreter, ...more: string[]): Promise<Project> {
      const empty = await Project.create(scratch, `${adapter}-python-${version}`);
      const uv = (...args: string[]): Promise<string> =>
        empty.run(tools.path('.venv/bin/uv'), args, { VIRTUAL_ENV: empty.path('.venv') });
      const pinned = path.join(tests, 'requirements.txt');
      await uv('venv', '--allow-existing', '--python', program);
      await uv('pip', 'install', '--constraints', pinned, path.join(SDKS, 'client'), source);
      await empty.run(PYTHON, ['-c', `import agentstate_${adapter.replaceAll('-', '_')}`]);
      await uv('pip', 'install', '--requirements', pinned, ...more);
      return empty;
    }

    beforeAll(async () => {
      project = await install(newest, ...TEST_TOOLS);
    });

    staticChecks(() => {
      test('types', async () => {
        const config = `--config-file=${path.join(source, 'pyproject.toml')}`;
        await project.run(PYTHON, ['-m', 'mypy', config, path.join(source, 'src')]);
      });
    });

    runningChecks(() => {
      test(`tests on Python ${newest.version}`, () =>
        project.runTests(PYTHON, [
          '-m',
          'pytest',
          '--quiet',
          '--tb=short',
          ...ASYNCIO,
          `--override-ini=pythonpath=${path.join(SDKS, 'testkit')}`,
          tests,
        ]));

      test.each([...new Set([oldest, newest])])(
        'installation and documents on Python $version',
        async (python) => {
          const target = python === newest ? project : await install(python);
          await target.runDocuments(adapter, 'python', target.path(PYTHON));
        },
      );
    });
  });
}
