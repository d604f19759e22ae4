import { spawn } from 'node:child_process';
import { ROOT } from './root.mjs';

const SPINNER = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];
const SPINNER_MS = 120;
/** Without a terminal, long steps print a line at this interval, because some CI systems stop silent jobs. */
const HEARTBEAT_MS = 30_000;

/**
 * Compilers, linters and tests run much code a few times, and most of their objects die young. Without inlining and with a
 * larger young generation, they take about a tenth less CPU time.
 */
export const NODE_FLAGS = ['--no-turbo-inlining', '--min-semi-space-size=64', '--max-semi-space-size=64'];

const seconds = (sinceMs) => `${((Date.now() - sinceMs) / 1000).toFixed(1)} s`;

/**
 * Runs a command, captures its output and shows its progress: a spinner with the time on a terminal, plain lines
 * otherwise. Resolves to the exit code and the output; the caller handles failures.
 */
export async function step(label, command, args, env = {}) {
  const startMs = Date.now();
  const stopProgress = showProgress(label, startMs);
  const child = spawn(command, args, {
    cwd: ROOT,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  // Ctrl-C also reaches the child, which is in the same process group. Wait for its exit instead of leaving it behind.
  const ignore = () => {};
  process.on('SIGINT', ignore);
  const chunks = [];
  child.stdout.on('data', (chunk) => chunks.push(chunk));
  child.stderr.on('data', (chunk) => chunks.push(chunk));
  const code = await new Promise((resolve) => {
    child.on('error', (error) => {
      chunks.push(Buffer.from(`${command}: ${error.message}\n`));
      resolve(127);
    });
    child.on('close', (exitCode, signal) => {
      const cause = signal === 'SIGKILL' ? '. The system may be out of memory' : '';
      if (signal !== null) chunks.push(Buffer.from(`The process was ended by ${signal}${cause}.\n`));
      resolve(exitCode ?? 1);
    });
  });
  process.off('SIGINT', ignore);
  stopProgress();
  const output = Buffer.concat(chunks).toString('utf8');
  return { code, output, took: seconds(startMs) };
}

/** Runs a script of Node as a step. */
export function nodeStep(label, args, env = {}) {
  return step(label, process.execPath, [...NODE_FLAGS, ...args], env);
}

/** Prints the final line of a step. `ok` is a boolean, or 'skip'. */
export function report(label, ok, took, detail = '') {
  const mark = ok === 'skip' ? ok : ok ? 'ok  ' : 'FAIL';
  console.log(`${mark} ${label.padEnd(24)} ${took.padStart(8)}${detail === '' ? '' : `  ${detail}`}`);
}

/** The start of each running step. Some run at the same time, and share one line of a terminal. */
const running = new Map();
let spinner;

function showProgress(label, startMs) {
  const { isTTY } = process.stdout;
  running.set(label, startMs);
  let frame = 0;
  const show = () => {
    const steps = [...running].map(([name, sinceMs]) => `${name} ${seconds(sinceMs)}`).join(', ');
    if (!isTTY) return console.log(`  .. ${steps}`);
    const line = `${SPINNER[frame++ % SPINNER.length]} ${steps}`;
    process.stdout.write(`\r\x1b[K${line.slice(0, process.stdout.columns - 1)}`);
  };
  spinner ??= setInterval(show, isTTY ? SPINNER_MS : HEARTBEAT_MS);
  return () => {
    running.delete(label);
    if (isTTY) process.stdout.write('\r\x1b[K');
    if (running.size > 0) return;
    clearInterval(spinner);
    spinner = undefined;
  };
}
