import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../tools/launcher/free-ports';

const FOLDER = path.join(__dirname, '../../examples/tenants');

/** Goal: a tenant moves to another region during an approval, and no effect repeats. Method: run the example. */
test('the example of tenants prints the lines of its README', async () => {
  const [port] = await freePorts(10);
  const args = [path.join(FOLDER, 'main.mjs'), `--port=${port}`];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 280_000 });
  const [, expected] = /```text\n(.*?)```/s.exec(await readFile(path.join(FOLDER, 'README.md'), 'utf8'))!;
  expect(stdout).toBe(expected);
}, 300_000);
