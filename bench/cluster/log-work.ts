import type { Program } from '../../tools/launcher/program';
import type { LoadResult } from '../load-generator';
import type { ThreeNodes } from './three-nodes';

/** Counters of one node's log since its start. */
interface LogWork {
  readonly syncs: number;
  readonly syncSeconds: number;
  readonly bytes: number;
}

/** Reports the work of each node's log during a run, such as the number of puts that share a sync. */
export async function withLogWork(
  system: ThreeNodes,
  run: () => Promise<LoadResult>,
  report: (line: string) => void,
): Promise<LoadResult> {
  const leader = await system.leader();
  const before = await Promise.all(system.nodes.map(logWork));
  const result = await run();
  const after = await Promise.all(system.nodes.map(logWork));
  const parts = after.map((now, at) => {
    const was = before[at] ?? now;
    const syncs = now.syncs - was.syncs;
    const puts = (result.latency.count / syncs).toFixed(1);
    const syncMs = (((now.syncSeconds - was.syncSeconds) * 1000) / syncs).toFixed(2);
    const bytes = ((now.bytes - was.bytes) / result.latency.count).toFixed(0);
    return `${at === leader ? 'leader' : 'follower'} ${puts} puts/sync, ${syncMs} ms/sync, ${bytes} bytes/put`;
  });
  report(parts.join('; '));
  return result;
}

async function logWork(node: Program): Promise<LogWork> {
  const text = await (await fetch(`http://127.0.0.1:${node.port}/metrics`)).text();
  const value = (name: string): number => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
  return {
    syncs: value('wal_fsync_seconds_count'),
    syncSeconds: value('wal_fsync_seconds_sum'),
    bytes: value('wal_batch_bytes_sum'),
  };
}
