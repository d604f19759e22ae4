import { Jobs, type Pace, type Pass } from '#replication';

/** The runtime for the background work of a state, and the key under which it reports that work. */
export interface StateJobs {
  readonly jobs: Pick<Jobs, 'add' | 'clock'>;
  readonly keyOf: () => string;
}

/** The pause after work that reads or writes a whole state. */
export const WHOLE_STATE_PACE: Pace = { factor: 4 };

const TICK_MS = 500;

let lastTurn: Promise<unknown> = Promise.resolve();
let standalone: Jobs | undefined;

/** The states of a process take turns: they share the free space, and each compaction blocks a thread of libuv's pool. */
export function inTurn<Result>(pass: Pass, work: () => Promise<Result>): Promise<Result> {
  pass.waitFor('another state is being compacted');
  const turn = lastTurn.then(() => {
    pass.reason = undefined;
    pass.throwIfCancelled();
    return work();
  });
  lastTurn = turn.catch(() => undefined);
  return turn;
}

/** For states outside of a node, such as those of a restore. These jobs don't keep the process alive. */
export function standaloneJobs(): Jobs {
  if (standalone !== undefined) return standalone;
  const jobs = new Jobs({
    clock: {
      monotonicMs: () => performance.now(),
      soon: (task) => void setImmediate(task),
      after: (delayMs, task) => {
        const timer = setTimeout(task, delayMs).unref();
        return () => clearTimeout(timer);
      },
    },
    isDiskLow: () => false,
    onWarning: (what, error) => process.emitWarning(`${what}: ${error.message}`),
    onFatal: (error) => {
      throw error;
    },
  });
  setInterval(() => jobs.tick(), TICK_MS).unref();
  return (standalone = jobs);
}
