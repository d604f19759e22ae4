import { setTimeout as delay } from 'node:timers/promises';
import { shardName } from '#replication';
import type { ServerConfig } from '../config';
import type { Logger } from '../logging';
import type { ServerMetrics } from '../metrics';
import type { Shards } from '../shards/shards';
import { Tracing } from './tracing';

/** Time for the last export, so that an unreachable collector doesn't delay a shutdown. */
const LAST_EXPORT_MS = 1_500;
const WARNINGS_PER_MINUTE = 5;

interface ExportHost {
  readonly config: ServerConfig;
  readonly logger: Logger;
  readonly shards: Pick<Shards, 'own'>;
  readonly metrics: ServerMetrics;
}

export interface RunningExport {
  /** Absent unless traces are exported. */
  readonly tracing: Tracing | undefined;
  stop(): Promise<void>;
}

/**
 * Starts the configured exports over OTLP. Platforms inject `OTEL_*` variables into every container, so an unusable
 * value only causes a warning.
 */
export async function startExport({ config, logger, metrics, shards }: ExportHost): Promise<RunningExport> {
  const { OtlpExport } = await import('#telemetry');
  const warn = limitedWarnings(logger);
  const otlp = new OtlpExport(
    {
      'service.name': 'agentstate',
      'service.instance.id': shardName(config.nodeId, shards.own),
      'cloud.region': config.region,
    },
    warn,
  );
  let tracing: Tracing | undefined;
  const start = {
    metrics: () => otlp.exportMetrics(() => metrics.registry.getMetricsAsJSON()),
    traces: async () => {
      await otlp.exportTraces();
      tracing = new Tracing(otlp, metrics.registry, config.traceSpansPerSecond);
    },
  };
  for (const signal of config.otlpSignals) {
    await start[signal]().then(
      () => logger.info({ signal }, 'exporting over OTLP'),
      (error: unknown) => warn(`${signal} are not exported: ${String(error)}`),
    );
  }
  return { tracing, stop: () => Promise.race([otlp.stop(), delay(LAST_EXPORT_MS)]) };
}

function limitedWarnings(logger: Logger): (message: string) => void {
  const recent = new Set<string>();
  return (message) => {
    if (recent.has(message) || recent.size >= WARNINGS_PER_MINUTE) return;
    if (recent.size === 0) setTimeout(() => recent.clear(), 60_000).unref();
    recent.add(message);
    // An endpoint can contain a password.
    const reason = String(message).replace(/\/\/\S*@/g, '//');
    logger.warn({ reason }, 'OpenTelemetry reported a problem; traces or metrics may be missing');
  };
}
