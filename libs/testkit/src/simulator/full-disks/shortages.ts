import type { StateError } from '#contracts';
import { SimulationFailure } from '../failure';
import type { SimHost } from '../sim-host';

/** A node and the room that it lacks, as a status or a refusal names them. */
export interface Shortage {
  readonly host: SimHost;
  readonly missingBytes: number;
}

/** Returns the largest wait of each node that reports any. */
export function reportedShortages(hosts: readonly SimHost[]): readonly Shortage[] {
  return hosts.flatMap((host) => {
    const missing = host.node?.diskStatus().waits.map(({ missingBytes }) => missingBytes) ?? [];
    if (missing.some((bytes) => !(bytes > 0)))
      throw new SimulationFailure(`work waits on node ${host.member}, but names no missing bytes`);
    return missing.length === 0 ? [] : [{ host, missingBytes: Math.max(...missing) }];
  });
}

export function shortageOf(refusal: StateError, hosts: readonly SimHost[]): Shortage {
  const { node_id: node, missing_bytes: missingBytes = 0 } = refusal.extras;
  const host = hosts.find(({ name }) => name === node);
  if (host !== undefined && missingBytes > 0) return { host, missingBytes };
  throw new SimulationFailure(`a refusal does not name the node and the missing bytes: ${refusal.message}`);
}

/** Whether no node has a reservation or waiting work. */
export function areAccountsEmpty(hosts: readonly SimHost[]): boolean {
  return hosts.every(({ node }) => {
    const { reservedBytes = 0, waits = [] } = node?.diskStatus() ?? {};
    return reservedBytes === 0 && waits.length === 0;
  });
}
