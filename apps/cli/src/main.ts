import { createInterface } from 'node:readline';
import { cleanVariables } from './environment';
import { runProgram } from './program';

const runsWorkers = process.argv[2] === 'workers';

// Data, snapshots and keys must only be readable by the current user. The packages of a project and the files of
// its workers are not private.
if (process.argv[2] !== 'add' && !runsWorkers) process.umask(0o077);
cleanVariables(process.env);

function ask(question: string): Promise<string> {
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  return new Promise((resolve) => {
    lines.once('close', () => resolve(''));
    lines.question(question, (line) => {
      resolve(line);
      lines.close();
    });
  });
}

// The reader may close the pipe early, as `head` does.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
  if (!runsWorkers) process.exit(0);
});
// The runs of workers must not end with the reader of their log.
if (runsWorkers) process.stderr.on('error', () => undefined);

// Sets the exit code instead of calling `process.exit`, so that all output is written. `serve` keeps the process
// alive until the server has closed everything.
void runProgram(process.argv.slice(2), {
  environment: process.env,
  out: (text) => process.stdout.write(text),
  err: (text) => process.stderr.write(text),
  isInteractive: process.stdout.isTTY,
  showsProgress: process.stderr.isTTY,
  nowMs: Date.now,
  ...(process.stdin.isTTY && process.stderr.isTTY && { person: { ask } }),
}).then((exitCode) => {
  process.exitCode = exitCode ?? process.exitCode;
});
