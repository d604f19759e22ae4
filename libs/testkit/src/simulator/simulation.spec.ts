import { parseRunArguments } from './run-arguments';
import { simulate, type SimulationOutcome } from './simulate';

/**
 * Goal: whole clusters keep their guarantees under any faults. Method: real nodes over simulated machines, each run
 * from one seed (`npm run sim` runs many more). `e2e/slow/planted-bugs.e2e.ts` shows that the checks can fail.
 */
const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Number(process.env['SEEDS'] ?? 3);
const STEPS = 10_000;
const NO_RUNS = { doneRuns: 0, resumedRuns: 0, disturbedRuns: 0 };

function failureOf(outcome: SimulationOutcome): string | undefined {
  if (outcome.passed) return undefined;
  return `seed ${outcome.seed}: ${outcome.failure}\n${outcome.trace}`;
}

describe('the simulator', () => {
  it(`finds no violation in seeds ${FIRST_SEED} to ${FIRST_SEED + SEEDS - 1}`, async () => {
    const leases = { leases: 0, ranOut: 0, guarded: 0, fenced: 0, claims: 0, reclaims: 0 };
    const met = {
      ...leases,
      ...NO_RUNS,
      retries: 0,
      queries: 0,
      halfBuilt: 0,
      forks: 0,
      merges: 0,
      repairedLogs: 0,
    };
    const lastSeed = () => FIRST_SEED - 1 + (SEEDS >= 10 && Object.values(met).includes(0) ? 4 : 1) * SEEDS;
    for (let seed = FIRST_SEED; seed <= lastSeed(); seed++) {
      const outcome = await simulate({ seed, steps: STEPS });
      expect(failureOf(outcome)).toBeUndefined();
      if (!outcome.passed) continue;
      const { agents, indexes, forks, runs, repairedLogs } = outcome.report;
      const seen = {
        ...agents,
        ...indexes,
        forks: 0,
        merges: 0,
        ...forks,
        ...NO_RUNS,
        ...runs,
        repairedLogs,
      };
      for (const what of Object.keys(met) as (keyof typeof met)[]) met[what] += seen[what];
    }
    // Runs that never reach the tested situations would find no violation either. Rare ones get further seeds.
    if (SEEDS >= 10)
      for (const [what, count] of Object.entries(met)) expect([what, count > 0]).toEqual([what, true]);
  }, 900_000);

  it('repeats a run exactly from the same seed', async () => {
    const [first, second] = [
      await simulate({ seed: 9, steps: STEPS }),
      await simulate({ seed: 9, steps: STEPS }),
    ];
    expect(first).toEqual(second);
    expect(first.passed && first.report.crashes).toBeGreaterThan(0);
    const other = await simulate({ seed: 11, steps: STEPS });
    expect(other.passed && other.report.fingerprint).not.toBe(first.passed && first.report.fingerprint);
  }, 600_000);

  it('parses its arguments and rejects invalid ones', () => {
    expect(parseRunArguments(['--seeds', '3', '--seed', '7'])).toMatchObject({
      seeds: 3,
      firstSeed: 7,
      bug: undefined,
    });
    expect(parseRunArguments(['--bug', 'voteTwice'])).toMatchObject({ seeds: 1, bug: 'voteTwice' });
    for (const args of [
      ['--seeds'],
      ['--seeds', '0'],
      ['--seeds', 'many'],
      ['--bug', 'none'],
      ['--fast', '1'],
      ['--full-disks', '--distant'],
    ]) {
      expect(parseRunArguments(args)).toBeUndefined();
    }
  });
});
