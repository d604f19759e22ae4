import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { SIMULATED_BUGS, type SimulatedBug } from '#testkit';

const SIMULATOR = path.join(__dirname, '../../dist/libs/testkit/src/simulator/run.js');
/** Most bugs are found within ten seeds. The search for the others starts near their last known seed. */
const FIRST_SEEDS: Partial<Record<SimulatedBug, number>> = {
  commitOlderTerm: 43,
  readIndexSkipTermCheck: 76,
  skipLastRows: 24,
  tendFrozen: 38,
  stepAlone: 15,
  voteWithLostEntries: 9,
  mergeUnconditionally: 6,
  untoldRemoval: 5,
  mergeWithoutRoom: 7,
  eraseWithoutRoom: 9,
  activeBeforeErased: 2,
  wakeBeyondLimit: 10,
  passExpiredFence: 19,
  passUnsentChange: 3,
};

/**
 * Goal: the simulator's checks can fail. Method: plant one bug at a time in the compiled program, and run seeds until
 * the simulator reports a violation. A patch that no longer fits the program is reported on standard error.
 */
test.each(SIMULATED_BUGS)('the simulator finds the planted bug %s', (bug) => {
  const seed = String(FIRST_SEEDS[bug] ?? 1);
  const args = [SIMULATOR, '--bug', bug, '--seed', seed, '--seeds', '100', '--steps', '10000'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    timeout: 600_000,
  });
  expect({ status, stderr }).toEqual({ status: 1, stderr: '' });
  // A worker that was killed counts as a failed seed too, but shows no violation.
  expect(stdout).not.toContain('the worker process exited');
});
