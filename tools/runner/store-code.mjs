// Starts a node once, so that it stores its compiled code. That only shortens later starts, so a failure is a warning.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { inRoot } from './root.mjs';

const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-build-'));
try {
  const node = spawn(inRoot('bin/agentstate'), ['dev', '--attached', '--temporary', '--port=0'], {
    env: { AGENTSTATE_NODE: process.execPath, TMPDIR: folder, SHARDS: '1' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  // The code is stored when the node prints its address. A clean shutdown could time out on a busy disk.
  node.stdout.once('data', () => node.kill('SIGKILL'));
  const [code, signal] = await once(node, 'close');
  if (!node.killed) throw new Error(`the node ended with ${signal ?? `exit code ${code}`}`);
} catch (error) {
  console.error(`The compiled code is not stored, so the first start takes longer: ${error.message}`);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
