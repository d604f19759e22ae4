import { cpuMsOf } from '../../tools/launcher/usage';
import { median } from '../percentiles';
import { CONCURRENT_RUNS, type RunShape, type SystemName, THREE_STEPS } from './agent';
import { type System, withSystem } from './system';

export interface Speed {
  readonly runsPerSecond: number;
  readonly cpuMsPerRun: number;
  readonly loneRunMs: number;
  readonly stepMs: number;
  readonly stepAndSleepMs: number;
}

export interface SpeedOptions {
  readonly rounds: number;
  readonly seconds: number;
}

const LONG_RUN: RunShape = { ...THREE_STEPS, steps: 200 };
const SLEEPING_RUN: RunShape = { ...THREE_STEPS, resultBytes: 2_000, sleeps: true };
/** The number of lone runs, and of sleeps, for each of `--seconds`. */
const SAMPLES_PER_SECOND = 20;
/** The seconds of load for each of `--seconds`. A short period would miss flushes, compactions and scrubbing. */
const LOAD_FACTOR = 17;

/**
 * Returns the medians of rounds in which the systems take turns. Each turn has new processes: idle nodes of the other
 * system would use the cores, and a frozen cluster takes long to recover.
 */
export async function measureSpeed(
  names: readonly SystemName[],
  nodeCount: number,
  { rounds, seconds }: SpeedOptions,
): Promise<Map<SystemName, Speed>> {
  const turn = async (system: System): Promise<Speed> => {
    await warmUp(system, seconds);
    return measureRound(system, seconds);
  };
  const results = new Map(names.map((name): [SystemName, Speed[]] => [name, []]));
  for (let round = 0; round < rounds; round++)
    for (const [name, speeds] of results) speeds.push(await withSystem(name, nodeCount, turn));
  return new Map([...results].map(([name, speeds]) => [name, mediansOf(speeds)]));
}

/** V8 optimizes the code of each process during its first thousands of calls. */
async function warmUp(system: System, seconds: number): Promise<void> {
  const concurrency = CONCURRENT_RUNS;
  // The first runs wait for the leaders of a new cluster, which must not shorten the warm-up.
  await system.send({ shape: THREE_STEPS, concurrency, runs: 2 * concurrency });
  await system.send({ shape: SLEEPING_RUN, concurrency, seconds });
  await system.send({ shape: THREE_STEPS, concurrency, seconds: 3 * seconds });
}

async function measureRound(system: System, seconds: number): Promise<Speed> {
  const totalCpuMs = (): number => system.processes.reduce((sum, program) => sum + cpuMsOf(program), 0);
  const aloneMs = async (shape: RunShape, runs: number): Promise<number> =>
    (await system.send({ shape, concurrency: 1, runs })).medianMs;
  const samples = SAMPLES_PER_SECOND * seconds;
  const startCpuMs = totalCpuMs();
  const load = await system.send({
    shape: THREE_STEPS,
    concurrency: CONCURRENT_RUNS,
    seconds: LOAD_FACTOR * seconds,
  });
  return {
    runsPerSecond: load.runs / load.seconds,
    cpuMsPerRun: (totalCpuMs() - startCpuMs) / load.runs,
    loneRunMs: await aloneMs(THREE_STEPS, samples),
    stepMs: (await aloneMs(LONG_RUN, 1)) / LONG_RUN.steps,
    stepAndSleepMs: (await aloneMs({ ...SLEEPING_RUN, steps: samples }, 1)) / samples,
  };
}

function mediansOf(speeds: readonly Speed[]): Speed {
  const medianOf = (figure: keyof Speed): number => median(speeds.map((speed) => speed[figure]));
  return {
    runsPerSecond: medianOf('runsPerSecond'),
    cpuMsPerRun: medianOf('cpuMsPerRun'),
    loneRunMs: medianOf('loneRunMs'),
    stepMs: medianOf('stepMs'),
    stepAndSleepMs: medianOf('stepAndSleepMs'),
  };
}
