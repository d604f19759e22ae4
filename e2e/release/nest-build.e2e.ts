import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { Scratch } from '../../tools/launcher/scratch';

const ROOT = path.join(__dirname, '../..');
const scratch = new Scratch();
afterAll(() => scratch.clear());

/** Goal: nest-cli.json describes the server. Method: build it with Nest's own command, and use the result. */
test('`nest build` produces a server that stores an object', async () => {
  await promisify(execFile)('npx', ['--no', 'nest', 'build'], { cwd: ROOT });
  const { url } = await scratch.start({
    dataDir: await scratch.folder(),
    command: [process.execPath, path.join(ROOT, 'dist/nest/apps/server/src/main.js')],
  });
  const object = `${url}/v1/demo/objects/task-1`;
  await fetch(object, { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '{"body":7}' });
  expect(await (await fetch(object)).json()).toMatchObject({ id: 'task-1', body: 7 });
});
