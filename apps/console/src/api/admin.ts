import { useRead } from './reads';
import { matches, useSession } from './session';

export interface ClusterNode {
  readonly node_id: string;
  readonly region: string;
  readonly http_url: string;
  readonly alive: boolean;
  /** `null` if the node is down or older than 0.2.0. Absent if the responding node is older than 0.2.0. */
  readonly version?: string | null;
  /** `null` if the node is down or runs 0.3.0 or older. Absent if the responding node does. */
  readonly disk?: {
    readonly free_bytes: number;
    readonly margin_bytes: number;
    readonly reserved_bytes: number;
    readonly waits: readonly { readonly ns: string | null; readonly work: string; readonly detail: string }[];
  } | null;
}

export interface Group {
  readonly group_id: number;
  readonly regions: readonly string[] | null;
  readonly leader: string | null;
  readonly term: number;
  readonly commit_index: number;
  readonly writes_per_second: number;
  readonly under_replicated: boolean;
  readonly repair: readonly string[];
  readonly damage: readonly string[];
  /** Absent on older nodes. */
  readonly unhealthy?: readonly string[];
  readonly members: readonly {
    readonly node_id: string;
    readonly role: string;
    readonly match_index: number | null;
    /** Absent on older nodes. */
    readonly health?: string | null;
  }[];
}

export interface Cluster {
  readonly node_id: string;
  readonly nodes: readonly ClusterNode[];
  readonly groups: readonly Group[];
  /** Absent on older nodes. */
  readonly heavy_callers?: readonly {
    readonly node_id: string;
    readonly ns: string;
    readonly subject: string | null;
    readonly delayed: number;
    readonly refused: number;
  }[];
  readonly balancer: {
    readonly steps: readonly Readonly<Record<'ts' | 'action' | 'reason', string>>[];
    /** Absent while older nodes run. */
    readonly homes?: readonly (Readonly<Record<'ns' | 'region' | 'reason', string>> & {
      readonly pending: string | null;
    })[];
  } | null;
}

/** The settings of a namespace or a pattern. */
export interface Placement {
  readonly ns: string;
  readonly regions: readonly string[] | null;
  readonly quota?: { readonly objects?: number | null; readonly bytes?: number | null };
  readonly group_id: number;
  readonly moving_to_group_id: number | null;
  readonly state: 'active' | 'moving' | 'erasing';
}

interface Snapshot {
  readonly snapshot_id: string;
  readonly created_at: string;
  readonly bytes: number;
}

interface Job {
  readonly name: string;
  readonly key: string | null;
  readonly state: 'running' | 'waiting' | 'failing';
  readonly reason: string | null;
  readonly progress: string | null;
  readonly last_error: string | null;
}

interface Responses {
  readonly jobs: readonly Job[];
  readonly cluster: Cluster;
  readonly namespaces: readonly Placement[];
  readonly snapshots: { readonly snapshots: readonly Snapshot[] };
}

/** A setting comes from the namespace itself, else from the longest pattern that has it. */
export function settingOf<Value>(
  placements: readonly Placement[],
  ns: string,
  valueOf: (placement: Placement) => Value | null | undefined,
): Value | undefined {
  const rank = (placement: Placement): number =>
    placement.ns === ns ? Number.MAX_VALUE : placement.ns.length;
  const matching = placements.filter((one) => matches(one.ns, ns)).sort((a, b) => rank(b) - rank(a));
  return matching.map(valueOf).find((value) => value !== null && value !== undefined) ?? undefined;
}

/** Reads `/admin/<name>` if the token allows it. Each request adds a line to the audit log, so intervals are long. */
export function useAdmin<Name extends keyof Responses>(name: Name, everyMs?: number) {
  return useRead(
    ['admin', name],
    async (client, signal) =>
      (await client.request('GET', `/admin/${name}`, { signal })).json as Responses[Name],
    { everyMs, enabled: useSession().isAdmin },
  );
}
