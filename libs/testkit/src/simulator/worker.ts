import { plantBug, SIMULATED_BUGS } from './planted-bugs';

/** The messages to and from a worker process. */
export interface SeedTask {
  readonly seed: number;
  readonly steps: number;
  readonly distant: boolean;
  readonly fullDisks: boolean;
  readonly tenants: boolean;
  readonly triggers: boolean;
}

export interface SeedResult {
  readonly seed: number;
  readonly steps: number;
  readonly undecided: boolean;
  readonly failure: string | undefined;
  /** The last events before the failure. */
  readonly trace: string;
}

const bug = SIMULATED_BUGS.find((name) => name === process.argv[2]);
if (bug !== undefined) plantBug(bug);
// This loads the product, so it must come after the patches.
const simulator = import('./simulate.js');

process.on('message', ({ seed, steps, distant, fullDisks, tenants, triggers }: SeedTask) => {
  void simulator.then(async ({ simulate, simulateFullDisks, simulateTenants, simulateTriggers }) => {
    const ofScenario = triggers ? simulateTriggers : simulateTenants;
    const run = tenants || triggers ? ofScenario : simulate;
    const outcome = await (fullDisks ? simulateFullDisks(seed) : run({ seed, steps, bug, distant }));
    const result: SeedResult = outcome.passed
      ? {
          seed,
          steps: outcome.report.steps,
          undecided: outcome.report.history === 'unknown',
          failure: undefined,
          trace: '',
        }
      : { seed, steps: outcome.steps, undecided: false, failure: outcome.failure, trace: outcome.trace };
    process.send?.(result);
  });
});
