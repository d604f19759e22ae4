import { Counter, Gauge, Histogram, type Registry } from 'prom-client';
import type { RunTiming } from '#contracts';
import type { RunsReport } from '#replication';
import { BoundedLabels } from './bounded-labels';

const MOST_AGENTS = 50;
/** From a claim by an idle worker to a run that waits for a person. */
const SECONDS = [0.01, 0.05, 0.25, 1, 2.5, 5, 10, 30, 60, 300, 1_800, 7_200, 86_400];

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

/** Registers the metrics for each agent, and returns the function that feeds them. */
export function registerAgentMetrics(registry: Registry): (timing: RunTiming) => void {
  const agents = new BoundedLabels(MOST_AGENTS);
  const queue = new Histogram({
    name: 'run_queue_seconds',
    help: 'Time that a run has waited for its thread, a limit or a worker before an attempt, while this node led its group',
    labelNames: ['agent'],
    buckets: SECONDS,
    registers: [registry],
  });
  const duration = new Histogram({
    name: 'run_duration_seconds',
    help: 'Time from the send of a run to its end, by outcome, while this node led its group',
    labelNames: ['agent', 'status'],
    buckets: SECONDS,
    registers: [registry],
  });
  return ({ agent: name, status, ms }) => {
    const agent = name === undefined ? '' : agents.of(name);
    if (status === 'running') queue.observe({ agent }, ms / 1_000);
    else duration.observe({ agent, status }, ms / 1_000);
  };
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
