import {
  type Attributes,
  diag,
  DiagLogLevel,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer,
} from '@opentelemetry/api';
import {
  getNumberFromEnv,
  getStringFromEnv,
  parseTraceParent,
  setGlobalErrorHandler,
} from '@opentelemetry/core';
import {
  defaultResource,
  detectResources,
  envDetector,
  type Resource,
  resourceFromAttributes,
} from '@opentelemetry/resources';
import { MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics';
import {
  AlwaysOnSampler,
  BasicTracerProvider,
  BatchSpanProcessor,
  ParentBasedSampler,
} from '@opentelemetry/sdk-trace-base';
import { type MetricFamily, prometheusBridge } from './prometheus-bridge';

/** The exporters of each protocol. Only the configured ones are loaded. */
const EXPORTERS = {
  'http/protobuf': {
    traces: () => import('@opentelemetry/exporter-trace-otlp-proto'),
    metrics: () => import('@opentelemetry/exporter-metrics-otlp-proto'),
  },
  'http/json': {
    traces: () => import('@opentelemetry/exporter-trace-otlp-http'),
    metrics: () => import('@opentelemetry/exporter-metrics-otlp-http'),
  },
  grpc: {
    traces: () => import('@opentelemetry/exporter-trace-otlp-grpc'),
    metrics: () => import('@opentelemetry/exporter-metrics-otlp-grpc'),
  },
};
type Protocol = keyof typeof EXPORTERS;

/** A span that the sampler has chosen. It is only exported if it is ended. */
export interface SampledSpan {
  /** Makes this span the parent of others. */
  readonly traceparent: string;
  /** An `error` marks the span as failed. */
  end(attributes: Attributes, error?: string): void;
}

/** The OpenTelemetry SDK, configured by the standard variables of this process. */
export class OtlpExport {
  private readonly resource: Resource;
  private readonly providers: (BasicTracerProvider | MeterProvider)[] = [];
  private readonly rootRatio = rootRatio();
  private tracer: Tracer | undefined;

  /** `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` override `attributes`. */
  constructor(attributes: Attributes, warn: (message: string) => void) {
    diag.setLogger({ error: warn, warn, info: warn, debug: warn, verbose: warn }, DiagLogLevel.WARN);
    setGlobalErrorHandler((error) =>
      warn(typeof error === 'string' ? error : error.message || String(error.code)),
    );
    this.resource = defaultResource()
      .merge(resourceFromAttributes(attributes))
      .merge(detectResources({ detectors: [envDetector] }));
  }

  async exportTraces(): Promise<void> {
    const { OTLPTraceExporter } = await EXPORTERS[protocolOf('TRACES')].traces();
    const spanProcessors = [new BatchSpanProcessor(new OTLPTraceExporter())];
    const sampling = this.rootRatio !== undefined && {
      sampler: new ParentBasedSampler({ root: new AlwaysOnSampler() }),
    };
    const provider = new BasicTracerProvider({ resource: this.resource, spanProcessors, ...sampling });
    this.providers.push(provider);
    this.tracer = provider.getTracer('agentstate');
  }

  async exportMetrics(collect: () => Promise<readonly MetricFamily[]>): Promise<void> {
    const { OTLPMetricExporter } = await EXPORTERS[protocolOf('METRICS')].metrics();
    const intervalMs = getNumberFromEnv('OTEL_METRIC_EXPORT_INTERVAL') ?? 60_000;
    const reader = new PeriodicExportingMetricReader({
      exporter: new OTLPMetricExporter(),
      exportIntervalMillis: intervalMs,
      exportTimeoutMillis: Math.min(intervalMs, getNumberFromEnv('OTEL_METRIC_EXPORT_TIMEOUT') ?? 30_000),
      metricProducers: [prometheusBridge(this.resource, collect)],
    });
    this.providers.push(new MeterProvider({ resource: this.resource, readers: [reader] }));
  }

  /**
   * Returns `undefined` if the span is not sampled. It begins a new trace unless `traceparent` is valid. `startTime` is a
   * value of `performance.now()`.
   */
  startSpan(
    name: string,
    kind: keyof typeof SpanKind,
    traceparent: string | undefined,
    startTime?: number,
  ): SampledSpan | undefined {
    const parent = traceparent === undefined ? null : parseTraceParent(traceparent);
    if (this.rootRatio !== undefined && (parent ? parent.traceFlags === 0 : Math.random() >= this.rootRatio))
      return undefined;
    const context = parent ? trace.setSpanContext(ROOT_CONTEXT, { isRemote: true, ...parent }) : ROOT_CONTEXT;
    const span = this.tracer?.startSpan(name, { kind: SpanKind[kind], startTime }, context);
    if (span?.isRecording() !== true) return undefined;
    const { traceId, spanId } = span.spanContext();
    return {
      traceparent: `00-${traceId}-${spanId}-01`,
      end: (attributes, error) => {
        if (error !== undefined)
          span.setAttribute('error.type', error).setStatus({ code: SpanStatusCode.ERROR });
        span.setAttributes(attributes).end(startTime && performance.now());
      },
    };
  }

  /** Sends the remaining data. Never rejects, but can take as long as the timeout of the exporters. */
  async stop(): Promise<void> {
    await Promise.allSettled(this.providers.map((provider) => provider.shutdown()));
  }
}

/**
 * Returns the share of new traces that `parentbased_traceidratio` samples. Their ids are random, so a random number can
 * decide instead. The SDK would first generate two ids for each request, which took 3% of the CPU time of a put.
 */
function rootRatio(): number | undefined {
  const ratio = getNumberFromEnv('OTEL_TRACES_SAMPLER_ARG') ?? -1;
  return getStringFromEnv('OTEL_TRACES_SAMPLER') === 'parentbased_traceidratio' && ratio >= 0
    ? ratio
    : undefined;
}

function protocolOf(signal: 'TRACES' | 'METRICS'): Protocol {
  const protocol =
    getStringFromEnv(`OTEL_EXPORTER_OTLP_${signal}_PROTOCOL`) ??
    getStringFromEnv('OTEL_EXPORTER_OTLP_PROTOCOL') ??
    'http/protobuf';
  if (Object.hasOwn(EXPORTERS, protocol)) return protocol as Protocol;
  diag.warn(`unknown OTLP protocol ${protocol}; using http/protobuf`);
  return 'http/protobuf';
}
