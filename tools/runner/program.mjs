import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import os from 'node:os';
import { Failure } from './failure.mjs';
import { inRoot, ROOT } from './root.mjs';

/** A single Ctrl-C may arrive twice: from the terminal and from npm. A later signal counts as a second Ctrl-C. */
const SAME_SIGNAL_MS = 500;

/**
 * Runs a program of the project in the foreground and resolves to its exit code. `defaults` apply to variables that
 * the environment doesn't set. The program gets its own process group, so that it receives each signal once, from
 * this process, which exits after it. A program that reads from the terminal must stay in the terminal's process
 * group and may receive a signal twice.
 */
export function runProgram(file, args, defaults, { readsTerminal = false } = {}) {
  if (!existsSync(inRoot(file))) throw new Failure(`${file} does not exist in this version of AgentState.`);
  // bin/agentstate is executed directly, because it sets Node's flags.
  const isExecutable = !file.endsWith('js');
  const [command, ...first] = isExecutable ? [inRoot(file)] : [process.execPath, inRoot(file)];
  const child = spawn(command, [...first, ...args], {
    cwd: ROOT,
    env: { ...defaults, ...process.env },
    stdio: 'inherit',
    detached: !readsTerminal,
  });
  let lastMs = 0;
  const forward = (signal) => {
    const nowMs = Date.now();
    if (nowMs - lastMs < SAME_SIGNAL_MS) return;
    lastMs = nowMs;
    child.kill(signal);
  };
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, forward);
  // The terminal was closed: stop cleanly instead of running in the background.
  process.on('SIGHUP', () => forward('SIGTERM'));
  return new Promise((resolve, reject) => {
    child.on('error', (error) => reject(new Failure(`failed to start ${file}: ${error.message}`)));
    child.on('close', (code, signal) => resolve(code ?? 128 + os.constants.signals[signal]));
  });
}
