import { type Registry, Counter } from 'prom-client';
import { FastHistogram } from './fast-histogram';

/** Operations of the API, used as `op` labels. */
export const API_OPERATIONS = [
  'put',
  'patch',
  'get',
  'get_many',
  'delete',
  'delete_matching',
  'erase',
  'erasure',
  'delete_namespace',
  'batch',
  'import',
  'history',
  'list',
  'prefixes',
  'namespaces',
  'query',
  'search',
  'timeline',
  'diff',
  'fork',
  'merge',
  'watch',
  'lease_acquire',
  'lease_renew',
  'lease_release',
  'lease_get',
  'lease_list',
  'claim',
  'commits',
  'stream_list',
  'stream_create',
  'stream_append',
  'stream_read',
  'feed_read',
  'stream_delete',
] as const;
export type ApiOperation = (typeof API_OPERATIONS)[number];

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
  private readonly recorded: Readonly<Record<ApiOperation, Recorded>>;

  constructor(registry: Registry) {
    const durations = new FastHistogram({
      name: 'op_duration_seconds',
      help: 'Time from the start of a request to its response',
      bounds: DURATION_BUCKETS_SECONDS,
      registry,
    });
    const recorded = {} as Record<ApiOperation, Recorded>;
    for (const op of API_OPERATIONS) {
      const series = durations.with({ op });
      // An alert detects the first full disk, which it can't in a series that starts above zero.
      const failed = new Map([['storage_full', 0]]);
      recorded[op] = { succeeded: 0, failed, observe: (seconds) => series.observe(seconds) };
    }
    this.recorded = recorded;
    new Counter({
      name: 'agentstate_ops_total',
      help: 'Completed requests by operation and result (ok or error); errors also by code',
      labelNames: ['op', 'result', 'code'],
      registers: [registry],
      collect(): void {
        this.reset();
        for (const op of API_OPERATIONS) {
          const { succeeded, failed } = recorded[op];
          this.inc({ op, result: 'ok' }, succeeded);
          for (const [code, count] of failed) this.inc({ op, result: 'error', code }, count);
        }
      },
    });
  }

  /** `errorCode` is undefined if the operation succeeded. */
  record(op: ApiOperation, errorCode: string | undefined, seconds: number): void {
    const recorded = this.recorded[op];
    if (errorCode === undefined) recorded.succeeded += 1;
    else recorded.failed.set(errorCode, (recorded.failed.get(errorCode) ?? 0) + 1);
    recorded.observe(seconds);
  }
}
