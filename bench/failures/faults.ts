import { randomBytes } from 'node:crypto';
import { slowDownDisk } from '../../tools/launcher/slow-disk';
import { until } from '../../tools/launcher/until';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { NAMESPACE } from '../workload';
import type { PeerNetwork } from './peer-network';
import type { Store } from './stores';

export const REGIONS = ['a', 'b', 'c'];

export interface Scene {
  readonly cluster: ThreeNodes;
  readonly network: PeerNetwork;
  /** The index of the node with the fault. */
  readonly sick: number;
  /** Another node. One of the two is the leader. */
  readonly peer: number;
  /** A client of `peer` alone. */
  readonly store: Store;
}

export interface Fault {
  /** Runs before the measured client connects. */
  prepare?(scene: Scene): Promise<void>;
  start(scene: Scene): unknown;
}

function limitLinks({ network, sick }: Scene, bytesPerSecond: number): void {
  network.bytesPerSecond = (link) => (link.includes(sick) ? bytesPerSecond : Infinity);
}

/** Each lasts until the cluster is killed. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  frozen: { start: ({ cluster, sick }) => cluster.nodes[sick]!.pause() },
  'cut-off': { start: (scene) => limitLinks(scene, 0) },
  'slow-disk': { start: ({ cluster, sick }) => slowDownDisk(cluster.nodes[sick]!) },
  'one-link': {
    start: ({ network, sick, peer }) => {
      network.bytesPerSecond = (link) => (link.includes(sick) && link.includes(peer) ? 0 : Infinity);
    },
  },
  'catching-up': {
    prepare: async (scene) => {
      limitLinks(scene, 0);
      const text = randomBytes(375_000).toString('base64');
      for (let at = 0; at < 120; at++)
        await until('a put', () => scene.store.put(`backlog-${at}`, text).catch(() => false));
    },
    start: (scene) => limitLinks(scene, 2_000_000),
  },
  'outside-pin': {
    start: async ({ cluster, sick, peer }) => {
      const response = await fetch(
        `${urlsOf(cluster)[peer]}/admin/namespaces/${encodeURIComponent(NAMESPACE)}`,
        {
          method: 'PUT',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ regions: REGIONS.toSpliced(sick, 1), replicas: 2 }),
        },
      );
      if (!response.ok) throw new Error(await response.text());
    },
  },
};
