import { execFile } from 'node:child_process';
import { cp, symlink } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { Scratch } from '../../tools/launcher/scratch';

const ROOT = path.join(__dirname, '../..');
const CLIENT = path.join(ROOT, 'sdks/python/client');
const run = promisify(execFile);

const scratch = new Scratch();
afterAll(() => scratch.clear());

/** Goal: the assistant and its recipes work. Method: run its own tests, with this build as the program of the server's package. */
test('the tests of the assistant pass', async () => {
  await run('bash', [path.join(CLIENT, 'check.sh'), 'install']);
  const packages = await scratch.folder();
  await cp(path.join(ROOT, 'sdks/python/server/src'), packages, { recursive: true });
  await symlink(ROOT, path.join(packages, 'agentstate_server/_program'));
  const { stdout } = await run(
    path.join(CLIENT, '.venv/bin/pytest'),
    ['--quiet', '-p', 'agentstate_server._pytest_plugin', '-p', 'no:cacheprovider'],
    {
      cwd: path.join(ROOT, 'examples/assistant'),
      env: { ...process.env, PYTHONPATH: packages },
      timeout: 540_000,
    },
  ).catch((error: unknown) => error as { stdout: string });
  expect(stdout).toMatch(/^7 passed in /m);
}, 900_000);
