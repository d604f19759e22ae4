import { until } from '../../tools/launcher/until';
import type { ClusterNode } from './cluster-node';
import { membership } from './membership';
import { request } from './repeated-request';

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
  const path = `admin/namespaces/${encodeURIComponent(ns)}`;
  await request(node.url, 'PUT', path, settings);
  return until(`${ns} to reach one of the states ${states.join()}`, async () => {
    const status = (await (await fetch(`${node.url}/${path}`)).json()) as NamespaceResponse;
    return states.includes(status.state) ? status : undefined;
  });
}

/** Returns the nodes with a replica of a group, as reported by a node. */
export async function membersOf(node: ClusterNode, group: number): Promise<readonly string[]> {
  const { voters, learners } = await membership(node, group);
  return [...voters, ...learners].sort();
}
