import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { inRoot } from './root.mjs';

/**
 * Starts a node once, so that it stores its compiled code. Resolves to its exit code.
 * @returns {Promise<number>}
 */
export async function storeCompiledCode() {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'agentstate-build-'));
  const node = spawn(inRoot('bin/agentstate'), ['serve'], {
    env: {
      AGENTSTATE_NODE: process.execPath,
      DEV_MODE: 'true',
      HTTP_PORT: '0',
      ADMIN_PORT: '0',
      DATA_DIR: path.join(folder, 'data'),
    },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = new Promise((resolve) => node.on('close', resolve));
  const lines = [];
  for await (const line of createInterface({ input: node.stdout })) {
    lines.push(line);
    if (line.includes('agentstate is serving')) node.kill('SIGTERM');
  }
  const code = (await ended) ?? 1;
  if (code !== 0) console.error(lines.join('\n'));
  rmSync(folder, { recursive: true, force: true });
  return code;
}
