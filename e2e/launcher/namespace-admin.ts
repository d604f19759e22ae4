import { until } from '../../tools/launcher/until';
import type { ClusterNode } from './cluster-node';

export interface NamespaceResponse {
  readonly ns: string;
  readonly regions: readonly string[] | null;
  readonly group_id: number;
  readonly state: string;
  readonly under_replicated: boolean;
}

/**
 * Configures a namespace through a node and returns its status once it has one of the final states. While older
 * snapshots contain the namespace, its old data cannot be erased completely, and its state stays `erasing` until a
 * newer one exists.
 */
export async function place(
  node: Pick<ClusterNode, 'name' | 'url'>,
  ns: string,
  settings: object,
  states: readonly string[] = ['active'],
): Promise<NamespaceResponse> {
  const path = `${node.url}/admin/namespaces/${encodeURIComponent(ns)}`;
  // A new cluster may still be electing leaders. It returns 503, and the request must be repeated.
  await until(`${ns} to be set`, async () => {
    const response = await fetch(path, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(settings),
    });
    const text = await response.text();
    if (response.status === 200) return true;
    if (response.status === 503) return undefined;
    throw new Error(`${node.name} returned ${response.status}: ${text}`);
  });
  return until(`${ns} to reach one of the states ${states.join()}`, async () => {
    const status = (await (await fetch(path)).json()) as NamespaceResponse;
    return states.includes(status.state) ? status : undefined;
  });
}

/** Returns the nodes with a replica of a group, as reported by a node. */
export async function membersOf(node: ClusterNode, group: number): Promise<readonly string[]> {
  const response = await fetch(`${node.url}/admin/cluster`);
  const { groups } = (await response.json()) as {
    groups: { group_id: number; members: { node_id: string }[] }[];
  };
  return (groups.find(({ group_id }) => group_id === group)?.members ?? [])
    .map(({ node_id }) => node_id)
    .sort();
}
