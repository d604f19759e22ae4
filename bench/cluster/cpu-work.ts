import { cpuMsOf } from '../../tools/launcher/usage';
import type { LoadResult } from '../load-generator';
import type { ThreeNodes } from './three-nodes';

/**
 * Reports each node's CPU time per request of a run. On shared cores this shows the cost of a system better than its
 * rate, and other load on the machine hardly affects it.
 */
export async function withCpuWork(
  system: ThreeNodes,
  run: () => Promise<LoadResult>,
  report: (line: string) => void,
): Promise<LoadResult> {
  const leader = await system.leader();
  const before = system.nodes.map((node) => cpuMsOf(node));
  const result = await run();
  const micros = system.nodes.map(
    (node, at) => ((cpuMsOf(node) - (before[at] ?? NaN)) * 1000) / result.latency.count,
  );
  const parts = micros.map((value, at) => `${at === leader ? 'leader' : 'follower'} ${value.toFixed(0)} µs`);
  report(`${parts.join(', ')} of CPU per request`);
  return result;
}
