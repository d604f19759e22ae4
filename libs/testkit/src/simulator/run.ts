import { fork, type ChildProcess } from 'node:child_process';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { parseRunArguments, USAGE, type RunArguments } from './run-arguments';
import type { SeedResult, SeedTask } from './worker';

const MOST_WORKERS = 2;
/** Almost all objects of a run die young, so a large young generation saves most of the garbage collection. */
const WORKER_FLAGS = ['--min-semi-space-size=64', '--max-semi-space-size=64'];
const PROGRESS_EVERY_MS = 10_000;

const print = (line: string): void => void process.stdout.write(`${line}\n`);

/** Returns the flags that repeat a run, without those that select its seed. */
function flagsOf({ steps, bug, distant, fullDisks, tenants, triggers }: RunArguments): string {
  const kind = fullDisks ? '--full-disks' : `--steps ${steps}`;
  return (
    kind +
    (bug === undefined ? '' : ` --bug ${bug}`) +
    (distant ? ' --distant' : '') +
    (tenants ? ' --tenants' : '') +
    (triggers ? ' --triggers' : '')
  );
}

/** Runs seeds in worker processes. Resolves with the exit code: 1 if a seed failed, otherwise 0. */
function runSeeds(args: RunArguments): Promise<number> {
  const { seeds, firstSeed, steps, seconds: limit, bug, distant, fullDisks, tenants, triggers } = args;
  const startedMs = Date.now();
  // The first seeds usually find a planted bug. A second worker, or inlining, would cost more CPU time than it saves.
  const count = bug === undefined ? Math.min(MOST_WORKERS, availableParallelism(), seeds) : 1;
  const execArgv = bug === undefined ? WORKER_FLAGS : [...WORKER_FLAGS, '--no-turbo-inlining'];
  let nextSeed = firstSeed;
  let totalSteps = 0;
  const failed: number[] = [];
  let passed = 0;
  let undecided = 0;
  const isTimeUp = (): boolean => Date.now() - startedMs >= limit * 1000;
  const seconds = (): string => ((Date.now() - startedMs) / 1000).toFixed(0);
  const progress = setInterval(() => {
    const done = passed + undecided + failed.length;
    print(`  .. ${done} of ${seeds} seeds, ${failed.length} failed, ${seconds()} s`);
  }, PROGRESS_EVERY_MS);

  const report = (result: SeedResult): void => {
    totalSteps += result.steps;
    if (result.failure === undefined) {
      if (result.undecided) undecided++;
      else passed++;
      return;
    }
    failed.push(result.seed);
    print(`seed ${result.seed} failed: ${result.failure}`);
    print(`last events:\n${result.trace}`);
    print(`replay: npm run sim -- --seeds 1 --seed ${result.seed} ${flagsOf(args)}\n`);
  };

  const serve = (worker: ChildProcess): Promise<void> =>
    new Promise((resolve) => {
      let current: number | undefined;
      const giveNext = (): void => {
        // One failure shows that the simulator finds a planted bug.
        const isFound = bug !== undefined && failed.length > 0;
        if (nextSeed >= firstSeed + seeds || isTimeUp() || isFound) {
          current = undefined;
          worker.disconnect();
          return;
        }
        current = nextSeed++;
        worker.send({ seed: current, steps, distant, fullDisks, tenants, triggers } satisfies SeedTask);
      };
      worker.on('message', (result: SeedResult) => {
        report(result);
        giveNext();
      });
      worker.on('exit', (code, signal) => {
        if (current !== undefined) {
          report({
            seed: current,
            steps: 0,
            undecided: false,
            failure: `the worker process exited with ${String(code ?? signal)}`,
            trace: '',
          });
        }
        resolve();
      });
      giveNext();
    });

  const workers = Array.from({ length: count }, () =>
    serve(fork(path.join(__dirname, 'worker.js'), bug === undefined ? [] : [bug], { execArgv })),
  );
  return Promise.all(workers).then(() => {
    clearInterval(progress);
    print(`${totalSteps} steps in ${seconds()} s`);
    if (undecided > 0)
      print(`${undecided} histories exceeded the limit of the linearizability checker and were not decided`);
    if (failed.length > 0) print(`failed seeds: ${failed.sort((a, b) => a - b).join(' ')}`);
    const missing = seeds - passed - undecided - failed.length;
    if (missing > 0)
      print(`${missing} of ${seeds} seeds were not started${isTimeUp() ? ' within the time limit' : ''}`);
    print(`${passed} passed, ${failed.length} failed, ${missing + undecided} skipped`);
    return failed.length === 0 && (missing === 0 || isTimeUp()) ? 0 : 1;
  });
}

const parsed = parseRunArguments(process.argv.slice(2));
if (parsed === undefined) {
  process.stderr.write(USAGE);
  process.exitCode = 2;
} else {
  void runSeeds(parsed).then((code) => (process.exitCode = code));
}
