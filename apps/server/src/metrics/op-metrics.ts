import { type Registry, Counter } from 'prom-client';
import { FastHistogram } from './fast-histogram';

/** Upper bounds in seconds, from a cache hit to the write timeout. */
const DURATION_BUCKETS_SECONDS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

interface Recorded {
  succeeded: number;
  /** Number of failures by error code. */
  readonly failed: Map<string, number>;
  observe(seconds: number): void;
}

/** Records `agentstate_ops_total` and `op_duration_seconds` without hashing labels on the hot path. */
export class OpMetrics {
  private readonly recorded = new Map<string, Recorded>();
  private readonly durations: FastHistogram;

  constructor(registry: Registry) {
    const { recorded } = this;
    this.durations = new FastHistogram({
      name: 'op_duration_seconds',
      help: 'Time from the start of a request to its response',
      bounds: DURATION_BUCKETS_SECONDS,
      registry,
    });
    new Counter({
      name: 'agentstate_ops_total',
      help: 'Completed requests by operation and result (ok or error); errors also by code',
      labelNames: ['op', 'result', 'code'],
      registers: [registry],
      collect(): void {
        this.reset();
        for (const [op, { succeeded, failed }] of recorded) {
          this.inc({ op, result: 'ok' }, succeeded);
          for (const [code, count] of failed) this.inc({ op, result: 'error', code }, count);
        }
      },
    });
  }

  /** Starts the series of an operation at zero, unless they exist. */
  add(op: string): Recorded {
    let recorded = this.recorded.get(op);
    if (recorded !== undefined) return recorded;
    const series = this.durations.with({ op });
    // An alert detects the first full disk, which it can't in a series that starts above zero.
    const failed = new Map([['storage_full', 0]]);
    this.recorded.set(
      op,
      (recorded = { succeeded: 0, failed, observe: (seconds) => series.observe(seconds) }),
    );
    return recorded;
  }

  /** `errorCode` is undefined if the operation succeeded. */
  record(op: string, errorCode: string | undefined, seconds: number): void {
    const recorded = this.add(op);
    if (errorCode === undefined) recorded.succeeded += 1;
    else recorded.failed.set(errorCode, (recorded.failed.get(errorCode) ?? 0) + 1);
    recorded.observe(seconds);
  }
}
