import { Scratch } from '../../tools/launcher/scratch';
import { residentMib } from '../../tools/launcher/usage';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import type { ThreeNodes } from '../cluster/three-nodes';
import { cell, markdownTable } from '../markdown-table';
import { MEMORY_MIB, SMALL_NODE } from '../tenants/tenant-cluster';
import { changeLatency } from './change-latency';
import { dueSchedules } from './due-schedules';
import { idleFilters } from './idle-filters';

export interface TriggersBenchOptions {
  readonly rows: readonly string[] | undefined;
  readonly seconds: number;
  readonly schedules: number;
  readonly print: (line: string) => void;
}

type Part = (cluster: ThreeNodes, options: TriggersBenchOptions) => Promise<readonly (readonly string[])[]>;

const PARTS: Readonly<Record<string, Part>> = {
  latency: changeLatency,
  filters: idleFilters,
  schedules: dueSchedules,
};

/** Each part gets three new nodes, and prints one table. */
export async function triggersBench(options: TriggersBenchOptions): Promise<void> {
  const { rows = Object.keys(PARTS), print } = options;
  for (const name of rows) {
    const part = PARTS[name];
    if (!part) throw new Error(`unknown row ${name}; use ${Object.keys(PARTS).join(', ')}`);
    const scratch = new Scratch();
    const cluster = await agentstateNodes(await scratch.folder(), SMALL_NODE);
    try {
      print(markdownTable(await part(cluster, options)));
      const peakMib = Math.max(...cluster.nodes.map((node) => residentMib(node, 'VmHWM')));
      print(`peak memory of a node: ${cell(peakMib)} MiB`);
      if (peakMib > MEMORY_MIB) throw new Error(`a node has exceeded ${MEMORY_MIB} MiB`);
    } finally {
      await cluster.kill();
      await scratch.clear();
    }
  }
}
