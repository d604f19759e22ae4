export { OtlpExport, type SampledSpan } from './otlp-export';
export type { MetricFamily } from './prometheus-bridge';
