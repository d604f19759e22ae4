// One process of the user's command, together with the processes that it starts.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { stripVTControlCharacters } from 'node:util';
import type { Terminal } from '../terminal';

/** The time between SIGTERM and SIGKILL. The SDKs' own shutdown takes up to 20 seconds. */
const KILL_AFTER_MS = 30_000;
const CHECK_MS = 25;
/** Kills a process group when its input ends. The system ends that input even if the launcher is killed. */
const GUARD = 'read -r line; kill -s KILL -- "-$0"';

export interface Child {
  /** Resolves with a description, such as `exited with code 1`. */
  readonly ended: Promise<string>;
  terminate(): void;
}

/** The process has a group of its own, so a Ctrl-C reaches only the launcher. */
export function startChild(
  [program = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv,
  label: string,
  terminal: Terminal,
): Child {
  const child = spawn(program, args, { env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const { pid } = child;
  if (pid === undefined) {
    const failed = new Promise<string>((resolve) =>
      child.once('error', ({ message }) => resolve(`could not start (${message})`)),
    );
    return { ended: failed, terminate: () => undefined };
  }
  const guard = spawn('/bin/sh', ['-c', GUARD, `${pid}`], {
    env: {},
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  guard.once('error', ({ message }) =>
    terminal.err(`${label}: its process can outlive a killed launcher (${message})\n`),
  );
  labelLines(child.stdout, process.stdout, label, (line) => terminal.out(line));
  labelLines(child.stderr, process.stderr, label, (line) => terminal.err(line));

  let killMs = Infinity;
  let killing: NodeJS.Timeout | undefined;
  let hasOutput = true;
  let isRunning = true;
  const terminate = (): void => {
    if (!isRunning || killing) return;
    signalGroup(pid, 'SIGTERM');
    killMs = performance.now() + KILL_AFTER_MS;
    killing = setTimeout(() => signalGroup(pid, 'SIGKILL'), KILL_AFTER_MS);
  };
  child.once('close', () => (hasOutput = false));
  const end = async (): Promise<string> => {
    const [code, signal] = (await once(child, 'exit')) as [number | null, string | null];
    terminate();
    // A wrapper, such as `npm start`, can exit before the worker. A zombie stays in the group, but has closed its output.
    const hasMembers = (): boolean => hasOutput && performance.now() < killMs && signalGroup(pid, 0);
    do await delay(CHECK_MS);
    while (hasMembers());
    isRunning = false;
    clearTimeout(killing);
    // A process that has left the group can still have these pipes.
    for (const pipe of [child.stdout, child.stderr, guard.stdin]) pipe.destroy();
    return signal ? `was ended by ${signal}` : `exited with code ${code ?? 0}`;
  };
  return { ended: end(), terminate };
}

/** A slow reader of `output` slows the process down, as it would without the launcher. */
function labelLines(input: Readable, output: Writable, label: string, write: (line: string) => void): void {
  // The terminal would show tabs and colors as escapes.
  const plain = (line: string): string => stripVTControlCharacters(line).replaceAll('\t', '    ');
  createInterface({ input, crlfDelay: Infinity }).on('line', (line) => write(`${label} | ${plain(line)}\n`));
  const resumeWhenDrained = (): void => {
    if (output.writableNeedDrain) setTimeout(resumeWhenDrained, CHECK_MS).unref();
    else input.resume();
  };
  input.on('data', () => {
    if (!output.writableNeedDrain) return;
    input.pause();
    resumeWhenDrained();
  });
}

/** Returns whether the group has a process. */
function signalGroup(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-pid, signal);
  } catch {
    return false;
  }
}
