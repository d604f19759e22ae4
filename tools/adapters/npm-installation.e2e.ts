import { Scratch } from '../launcher/scratch';
import { testConversation } from './conversation';
import { testCopies } from './copies';
import { ownPrograms } from './documents';
import { installNode, load, pinsOf } from './node-environment';
import { adapters, DEADLINE_MS, NPM_INSTALL, Project } from './project';
import { Repository } from './repository';

// Goal: the documented commands of npm and npx work. Method: run them in empty folders, and use the result on the newest Node.

const NEWEST_NODE = '26.15.1';

jest.setTimeout(DEADLINE_MS);
const scratch = new Scratch();
const sources = new Repository(scratch, 'sources');
// The commands of the adapters differ from that of the client only after the build.
const built = new Repository(scratch, 'built package');
let node: string;
beforeAll(async () => {
  node = await installNode(scratch, NEWEST_NODE);
});
afterAll(() => scratch.clear());

test('tutorial', () => sources.followTutorial('TypeScript'));

test('client', async () => {
  const project = await Project.temporary(scratch);
  await sources.install(project, 'how-to/use-the-sdks', 'ts', node);
  await load(project, node, 'client');
});

describe.each(adapters('ts'))('typescript/%s', (adapter) => {
  let project: Project;
  beforeAll(async () => {
    project = await Project.temporary(scratch);
    await built.install(project, `frameworks/${adapter}`, 'ts', node);
    await load(project, node, adapter);
    await project.run('npm', [...NPM_INSTALL, ...pinsOf(adapter, 'devDependencies')]);
  });

  test('documents', async () => project.runPrograms(await ownPrograms(adapter, 'ts'), node));
  testConversation(scratch, adapter, 'mjs', () => [project, node]);
  testCopies(scratch, adapter, 'mjs', () => [project, node]);
});
