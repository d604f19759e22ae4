import { Gauge, type Registry } from 'prom-client';
import { QUOTA_RESOURCES, type QuotaReport } from '#replication';

/** Registers the limits and the usage of the namespaces that `report` returns. */
export function registerQuotaMetrics(registry: Registry, report: () => readonly QuotaReport[]): void {
  // Both gauges, and concurrent scrapes, share one report.
  let running: Promise<readonly QuotaReport[]> | undefined;
  const gauge = (name: string, help: string, part: 'quota' | 'usage'): Gauge =>
    new Gauge({
      name,
      help,
      labelNames: ['ns', 'resource'],
      registers: [registry],
      async collect(): Promise<void> {
        const reports = await (running ??= Promise.resolve(report()).finally(() => (running = undefined)));
        this.reset();
        for (const one of reports)
          for (const resource of QUOTA_RESOURCES)
            if (one.quota[resource] !== undefined)
              this.set({ ns: one.ns, resource }, one[part][resource] ?? 0);
      },
    });
  gauge('namespace_quota_limit', 'Quotas of the fullest namespaces that this node leads', 'quota');
  gauge('namespace_quota_used', 'Objects, bytes and streams that count towards these quotas', 'usage');
}
