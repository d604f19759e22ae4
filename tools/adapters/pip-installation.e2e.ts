import { readFileSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../launcher/scratch';
import { testConversation } from './conversation';
import { testCopies } from './copies';
import { ownPrograms } from './documents';
import { adapters, DEADLINE_MS, Project } from './project';
import { interpreter, pinsOf, PYTHON, SDKS, uv } from './python-environment';
import { Repository } from './repository';

// Goal: the documented commands of pip work. Method: run them, and use the result on the oldest Python that it supports.

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const repository = new Repository(scratch, 'sources');
/** One for each version of Python. python.e2e.ts tests that an adapter needs no package of another. */
const environments = new Map<string, Project>();
afterAll(() => scratch.clear());

/** The environment of the running test. */
let project: Project;

/** Follows a guide before the tests that `defineTests` defines. */
function testGuide(guide: string, name: string, defineTests: () => void, oldest = oldestPython(name)) {
  describe(`${guide} on Python ${oldest}`, () => {
    const python = interpreter(oldest);
    if (python === undefined) return test.skip('left out: this version is not installed', () => undefined);
    beforeAll(async () => {
      project = environments.get(python) ?? (await Project.temporary(scratch));
      if (!environments.has(python)) await uv(project, 'venv', '--seed', '--python', python);
      environments.set(python, project);
      // pip would take a minute for the framework.
      if (name !== 'client') await uv(project, 'pip', 'install', '--requirements', pinsOf(name));
      await uv(project, 'pip', 'uninstall', 'agentstate-client', `agentstate-${name}`);
      await repository.install(project, guide, 'python', project.path(PYTHON));
    });
    defineTests();
  });
}

function oldestPython(name: string): string {
  const manifest = readFileSync(path.join(SDKS, name, 'pyproject.toml'), 'utf8');
  return /^requires-python = ">=([\d.]+)/m.exec(manifest)![1]!;
}

const imports = (modules: string) => () =>
  test('loads', () => project.run(PYTHON, ['-c', `import ${modules}`]));

test('tutorial', () => repository.followTutorial('Python'));
testGuide('how-to/use-the-sdks', 'client', imports('agentstate'));
for (const adapter of adapters('python'))
  testGuide(`frameworks/${adapter}`, adapter, () => {
    test('documents', async () =>
      project.runPrograms(await ownPrograms(adapter, 'python'), project.path(PYTHON)));
    testConversation(scratch, adapter, 'py', () => [project, project.path(PYTHON)]);
    testCopies(scratch, adapter, 'py', () => [project, project.path(PYTHON)]);
  });
testGuide('frameworks/deepagents', 'langgraph', imports('agentstate_langgraph, deepagents'), '3.11');
