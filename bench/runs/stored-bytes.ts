import { readdirSync, statSync } from 'node:fs';
import path from 'node:path';
import { CONCURRENT_RUNS, type RunShape, type SystemName } from './agent';
import { withSystem } from './system';

/** The number of runs for each of `--seconds`. */
const RUNS_PER_SECOND = 400;
/** Both systems keep their rows in these files. A new node has almost none; its other files don't grow with the runs. */
const DATA_FILE = /\.(sst|blob)$/;

/** Finishes runs on a new node, and returns the bytes of its state for each of them. */
export function measureStoredBytes(name: SystemName, shape: RunShape, seconds: number): Promise<number> {
  return withSystem(name, 1, async (system) => {
    const { runs } = await system.send({
      shape,
      concurrency: CONCURRENT_RUNS,
      runs: RUNS_PER_SECOND * seconds,
    });
    for (const node of system.nodes) {
      // A clean stop flushes the rows that are still in memory.
      const { code } = await node.stop();
      if (code !== 0) throw new Error(`${name} did not stop cleanly:\n${node.output}`);
    }
    return dataBytesIn(system.stateFolder) / runs;
  });
}

function dataBytesIn(folder: string): number {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => DATA_FILE.test(file))
    .reduce((sum, file) => sum + statSync(path.join(folder, file)).size, 0);
}
