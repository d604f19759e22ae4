import { type FullDiskReport, FullDiskRun } from './full-disks/full-disk-run';
import { POOL_BUGS } from './planted-bugs';
import { Simulation, type SimulationOptions, type SimulationReport } from './simulation';

export type SimulationOutcome<Report = SimulationReport> =
  | { readonly passed: true; readonly report: Report }
  | {
      readonly passed: false;
      readonly seed: number;
      readonly steps: number;
      /** The error message with its stack trace. */
      readonly failure: string;
      /** The last events before the failure, oldest first. */
      readonly trace: string;
    };

/** Runs one seed. */
export function simulate(options: SimulationOptions): Promise<SimulationOutcome> {
  const simulation = new Simulation(options);
  return outcomeOf(options.seed, simulation, () => simulation.run());
}

/** Runs one seed of tenants below a prefix whose pin changes. Even seeds have a pool, and odd ones the runs of one tenant. */
export function simulateTenants(
  options: Pick<SimulationOptions, 'seed' | 'steps' | 'bug'>,
): Promise<SimulationOutcome> {
  const { seed, bug } = options;
  const pool = bug === undefined ? seed % 2 === 0 : POOL_BUGS.includes(bug);
  // Empty groups end soon.
  const tuning = { emptyGroupMs: 600 };
  return simulate({
    ...options,
    tenants: true,
    pool,
    regional: true,
    forgets: false,
    traits: pool ? [] : ['runs'],
    tuning,
  });
}

/** Runs one seed of messages and triggers. Their namespace moves between regions in even seeds, and home groups in odd ones. */
export function simulateTriggers(
  options: Pick<SimulationOptions, 'seed' | 'steps' | 'bug'>,
): Promise<SimulationOutcome> {
  const { seed } = options;
  const regional = seed % 2 === 0;
  return simulate({
    ...options,
    triggers: true,
    regional,
    sharded: !regional,
    traits: seed % 5 < 2 ? ['pauses'] : [],
    tuning: { emptyGroupMs: 600 },
  });
}

/** Runs one seed of copies on disks of random fullness. */
export function simulateFullDisks(seed: number): Promise<SimulationOutcome<FullDiskReport>> {
  const copies = new FullDiskRun(seed);
  return outcomeOf(seed, copies.world, () => copies.run());
}

/** Unhandled promise rejections count as failures too. */
async function outcomeOf<Report>(
  seed: number,
  simulation: Simulation,
  run: () => Promise<Report>,
): Promise<SimulationOutcome<Report>> {
  const onUnhandled = (error: unknown): void => simulation.broken(error);
  process.on('unhandledRejection', onUnhandled);
  try {
    return { passed: true, report: await run() };
  } catch (error) {
    const failure = error instanceof Error ? (error.stack ?? error.message) : String(error);
    const { trace } = simulation;
    return { passed: false, seed, steps: trace.count, failure, trace: trace.last() };
  } finally {
    process.off('unhandledRejection', onUnhandled);
  }
}
