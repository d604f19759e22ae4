import { median } from '../percentiles';
import { row } from '../throughput';
import { WORKLOADS, type Results, type Workload } from './comparison';
import type { ThreeNodes } from './three-nodes';

const NAME_WIDTH = 29;

/** Formats rates and latencies as a table, with the median of the rounds. */
export function comparisonTable(results: Results): readonly string[] {
  return WORKLOADS.flatMap((workload) =>
    [...(results.get(workload) ?? [])].map(([system, ofSystem]) =>
      row(`${workload}: ${system.name}`.padEnd(NAME_WIDTH), ofSystem),
    ),
  );
}

export interface Summary {
  readonly results: Results;
  readonly ours: ThreeNodes;
  /** `undefined` if etcd is not installed; the report then has no ratios. */
  readonly theirs: ThreeNodes | undefined;
  /** Milliseconds from SIGKILL to the next acknowledged write, one value per repetition. */
  readonly failoversMs: ReadonlyMap<ThreeNodes, readonly number[]>;
}

/** Formats the ratios of the rates, and the times of the failovers. */
export function summaryLines({ results, ours, theirs, failoversMs }: Summary): readonly string[] {
  const lines: string[] = [];
  if (theirs !== undefined)
    for (const workload of ['PUT', 'GET'] as const)
      lines.push(`${workload} ratio`.padEnd(NAME_WIDTH) + ratio(results, workload, ours, theirs));
  for (const [system, times] of failoversMs) {
    const seconds = times.map((ms) => (ms / 1000).toFixed(2)).join(' ');
    lines.push(`${`SIGKILL to write: ${system.name}`.padEnd(NAME_WIDTH)}${seconds} s`);
  }
  return lines;
}

/** Formats the ratio of the rates, ours over theirs: its median, and the value of each round. */
function ratio(results: Results, workload: Workload, ours: ThreeNodes, theirs: ThreeNodes): string {
  const other = results.get(workload)?.get(theirs) ?? [];
  const rounds = (results.get(workload)?.get(ours) ?? []).map(
    ({ perSecond }, round) => perSecond / (other[round]?.perSecond ?? NaN),
  );
  return `${median(rounds).toFixed(2)} (${rounds.map((value) => value.toFixed(2)).join(' ')})`;
}
