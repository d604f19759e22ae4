import { type ClusterView as EngineView, describeShortage, type DiskWait, nodeOf } from '#replication';
import type { DiskView, DiskWaitView } from './cluster.view';

/** Joins the reports of a node's shards, which share one disk. Returns `null` if none of them reports it. */
export function diskResponse(node: string, members: EngineView['nodes']): DiskView | null {
  const shards = members.flatMap(({ name, disk }) => (nodeOf(name) === node && disk ? [disk] : []));
  if (shards.length === 0) return null;
  return {
    free_bytes: Math.min(...shards.map(({ freeBytes }) => freeBytes)),
    margin_bytes: Math.max(...shards.map(({ marginBytes }) => marginBytes)),
    reserved_bytes: shards.reduce((sum, { reservedBytes }) => sum + reservedBytes, 0),
    waits: largestOfEach(shards.flatMap(({ waits }) => waits)).map((wait) => waitResponse(node, wait)),
  };
}

/** Several shards can report the same work, such as a snapshot. */
function largestOfEach(waits: readonly DiskWait[]): readonly DiskWait[] {
  const ascending = waits.toSorted((left, right) => left.missingBytes - right.missingBytes);
  const byWork = new Map(ascending.map((wait) => [JSON.stringify([wait.work, wait.group, wait.ns]), wait]));
  return [...byWork.values()].sort((left, right) => right.missingBytes - left.missingBytes);
}

function waitResponse(node: string, wait: DiskWait): DiskWaitView {
  const { work, group = null, ns = null, missingBytes } = wait;
  return {
    work,
    group_id: group,
    ns,
    missing_bytes: missingBytes,
    detail: `${subjectOf(wait)}: ${describeShortage({ node, ...wait })}.`,
  };
}

function subjectOf({ ns, group }: DiskWait): string {
  if (ns !== undefined) return `Namespace ${ns}`;
  return group === undefined ? 'All groups' : `Group ${group}`;
}
