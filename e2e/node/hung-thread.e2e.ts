import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';

const PROGRAM = `
  const [, endAtOnce, pipe] = process.argv;
  require('node:fs').open(pipe, 'r', () => undefined);
  setTimeout(() => require(endAtOnce).endAtOnce(), 100);
`;

/**
 * Goal: a node with a hanging disk can be stopped. Method: a thread of libuv's pool waits for a pipe that is never
 * opened for writing, as it would wait for the disk. `process.exit` would wait for that thread.
 */
test('a process ends although a file operation hangs', async () => {
  const scratch = new Scratch();
  try {
    const pipe = path.join(await scratch.folder(), 'pipe');
    execFileSync('mkfifo', [pipe]);
    const endAtOnce = path.join(__dirname, '../../dist/apps/server/src/process/end-at-once.js');
    const child = spawn(process.execPath, ['-e', PROGRAM, endAtOnce, pipe], { stdio: 'ignore' });
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL']);
  } finally {
    await scratch.clear();
  }
});
