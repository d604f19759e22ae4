import { Counter, Gauge, type Registry } from 'prom-client';
import type { RunsReport } from '#replication';

/** Registers the metrics of the runs that `report` returns. They have no label that a client chooses. */
export function registerRunMetrics(registry: Registry, report: () => Promise<RunsReport>): void {
  // All metrics, and concurrent scrapes, share one report.
  let running: Promise<RunsReport> | undefined;
  const shared = (): Promise<RunsReport> => (running ??= report().finally(() => (running = undefined)));
  new Gauge({
    name: 'runs_unfinished',
    help: 'Runs in the groups that this node leads; paused ones are delayed, or wait for a time or for children',
    labelNames: ['status'],
    registers: [registry],
    async collect(): Promise<void> {
      for (const [status, count] of Object.entries((await shared()).counts)) this.set({ status }, count);
    },
  });
  new Gauge({
    name: 'runs_oldest_due_seconds',
    help: 'Age of the oldest run that lacks only a worker, in the groups that this node leads',
    registers: [registry],
    async collect(): Promise<void> {
      this.set((await shared()).oldestDueMs / 1_000);
    },
  });
  new Counter({
    name: 'runs_finished_total',
    help: 'Runs that have finished while this node led their group',
    labelNames: ['status'],
    registers: [registry],
    async collect(): Promise<void> {
      const { outcomes } = await shared();
      this.reset();
      for (const [status, count] of Object.entries(outcomes)) this.inc({ status }, count);
    },
  });
}

export function registerTriggerMetrics(
  registry: Registry,
  throttled: () => ReadonlyMap<string, number>,
): void {
  new Gauge({
    name: 'triggers_throttled',
    help: 'Triggers that wait for their rate, a full thread or a quota, in the groups that this node leads',
    labelNames: ['reason'],
    registers: [registry],
    collect(): void {
      for (const [reason, count] of throttled()) this.set({ reason }, count);
    },
  });
}
