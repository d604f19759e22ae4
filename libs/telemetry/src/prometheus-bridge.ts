import { type Attributes, ValueType } from '@opentelemetry/api';
import { millisToHrTime } from '@opentelemetry/core';
import type { Resource } from '@opentelemetry/resources';
import {
  AggregationTemporality,
  type DataPoint,
  DataPointType,
  type Histogram,
  type MetricData,
  type MetricProducer,
} from '@opentelemetry/sdk-metrics';

/** A metric as prom-client returns it. The buckets of a histogram are cumulative and in ascending order. */
export interface MetricFamily {
  readonly name: string;
  readonly help: string;
  readonly type: unknown;
  readonly values: readonly {
    readonly metricName?: string;
    readonly labels: Attributes;
    readonly value: number;
  }[];
}

type Times = Pick<DataPoint<number>, 'startTime' | 'endTime'>;

/** Converts Prometheus metrics at each export, so that requests are only counted once. */
export function prometheusBridge(
  resource: Resource,
  collect: () => Promise<readonly MetricFamily[]>,
): MetricProducer {
  const startTime = millisToHrTime(performance.timeOrigin);
  return {
    collect: async () => {
      const families = (await collect()).filter(({ values }) => values.length > 0);
      const times = { startTime, endTime: millisToHrTime(Date.now()) };
      const metrics = families.map((family) => convert(family, times));
      return {
        resourceMetrics: { resource, scopeMetrics: [{ scope: { name: 'agentstate' }, metrics }] },
        errors: [],
      };
    },
  };
}

function convert(family: MetricFamily, times: Times): MetricData {
  const { name, help, type, values } = family;
  const metric = {
    descriptor: { name, description: help, unit: '', valueType: ValueType.DOUBLE },
    aggregationTemporality: AggregationTemporality.CUMULATIVE,
  };
  if (type === 'histogram')
    return { ...metric, dataPointType: DataPointType.HISTOGRAM, dataPoints: histogramsOf(family, times) };
  const dataPoints = values
    .filter(({ value }) => Number.isFinite(value))
    .map(({ labels, value }) => ({ ...times, attributes: labels, value }));
  return type === 'counter'
    ? { ...metric, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints }
    : { ...metric, dataPointType: DataPointType.GAUGE, dataPoints };
}

function histogramsOf({ name, values }: MetricFamily, times: Times): DataPoint<Histogram>[] {
  const points = new Map<string, DataPoint<Histogram>>();
  for (const { metricName, labels, value } of values) {
    const { le, ...attributes } = labels;
    const key = JSON.stringify(attributes);
    const point: DataPoint<Histogram> = points.get(key) ?? {
      ...times,
      attributes,
      value: { count: 0, buckets: { boundaries: [], counts: [] } },
    };
    points.set(key, point);
    const histogram = point.value;
    if (metricName === `${name}_sum`) histogram.sum = value;
    if (le === undefined) continue;
    if (le !== '+Inf') histogram.buckets.boundaries.push(Number(le));
    histogram.buckets.counts.push(value - histogram.count);
    histogram.count = value;
  }
  return [...points.values()];
}
