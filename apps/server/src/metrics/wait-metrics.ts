import { Counter, type Registry } from 'prom-client';
import { QUEUE_NAMES, type WaitObserver } from '#replication';
import { FastHistogram } from './fast-histogram';

/** Registers the metrics of admission control. They have no label for the caller: the cluster's status names the heaviest. */
export function waitMetrics(registry: Registry): WaitObserver {
  const waits = new FastHistogram({
    name: 'admission_wait_seconds',
    help: 'Time that work has waited for its turn, by queue; work that runs at once is not counted',
    bounds: [0.001, 0.01, 0.05, 0.25, 1, 5],
    registry,
  });
  const refusals = new Counter({
    name: 'admission_refused_total',
    help: 'Requests refused because their caller sent more than its share, by queue',
    labelNames: ['queue'],
    registers: [registry],
  });
  const series = new Map(QUEUE_NAMES.map((queue) => [queue, waits.with({ queue })]));
  for (const queue of QUEUE_NAMES) refusals.inc({ queue }, 0);
  return {
    waited: (queue, _, waitedMs) => series.get(queue)?.observe(waitedMs / 1_000),
    refused: (queue) => refusals.inc({ queue }),
  };
}
