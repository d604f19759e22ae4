// Lasting faults of one node, and the waits of clients during them.
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '#client';
import { slowDownDisk } from '../../tools/launcher/slow-disk';
import type { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import type { NamespaceResponse } from '../launcher/namespace-admin';
import { RUNS } from './workers';
import type { Load } from './workloads';

const SICK_MS = 30_000;
/** The SDK's timeout of one attempt. A client that waits this long has not noticed the fault. */
const WAIT_LIMIT_MS = 15_000;
const PROBE_PAUSE_MS = 250;
const WARM_UP_MS = 1_000;

/** Starts a fault of `sick`, and returns the function that ends it. `sick` or `peer` is the leader. */
type Sickness = (cluster: Cluster, sick: ClusterNode, peer: ClusterNode) => Cure | Promise<Cure>;
type Cure = () => unknown;

export const SICKNESSES = {
  frozen(_, sick) {
    sick.pause();
    return () => sick.resume();
  },
  'cut-off'(cluster, sick) {
    cluster.isolate(sick);
    return () => cluster.heal();
  },
  'one-link'(cluster, sick, peer) {
    cluster.cutBoth(sick, peer);
    return () => cluster.heal();
  },
  'slow-disk': (_, sick) => slowDownDisk(sick),
} satisfies Record<string, Sickness>;
export type SicknessKind = keyof typeof SICKNESSES;

export interface Patient {
  readonly kind: SicknessKind;
  /** In the group of the runs. The node can have another role in other groups. */
  readonly role: 'leader' | 'follower';
  /** Which of the two followers has the fault, or loses its link to the leader. */
  readonly follower: number;
}

/** Makes a node sick for 30 s. No call of any client may fail or wait too long, and runs must continue to finish. */
export async function sicken(cluster: Cluster, { kind, role, follower }: Patient, load: Load): Promise<void> {
  const { packages, client, ledger, print } = load;
  const status = await client.request('GET', `/admin/namespaces/${RUNS}`);
  const leader = await cluster.leader((status.json as NamespaceResponse).group_id);
  const other = cluster.others(leader)[follower]!;
  const [sick, peer] = role === 'leader' ? [leader, other] : [other, leader];
  const name = `${kind} ${role} ${sick.name}`;
  // The client of the workloads may not use the sick node at all.
  const urls = [sick, ...cluster.others(sick)].map(({ url }) => url);
  const clients = [client, new packages.sdk.Client(urls, { token: null })];
  const longestMs = { put: 0, get: 0, event: 0 };
  const over = AbortSignal.timeout(WARM_UP_MS + SICK_MS);
  const probing = clients.map((one, at) =>
    probe(one, `probe-${at}`, longestMs, over).catch((error: unknown) =>
      ledger.fault(`${name}: a probe failed: ${String(error)}`),
    ),
  );
  await delay(WARM_UP_MS);
  print(name);
  ledger.sickness = name;
  const cure = await SICKNESSES[kind](cluster, sick, peer);
  await delay(SICK_MS / 3);
  const before = new Map(ledger.checked);
  await Promise.all([delay((2 * SICK_MS) / 3), ...probing]);
  const finished = ['runs', 'pool runs'].map((runs) => ({
    runs,
    count: (ledger.checked.get(runs) ?? 0) - (before.get(runs) ?? 0),
  }));
  ledger.sickness = undefined;
  await cure();
  const waits = Object.entries(longestMs).map(([call, ms]) => `${call} ${(ms / 1_000).toFixed(1)} s`);
  const counts = finished.map(({ runs, count }) => `${count} ${runs}`).join(' and ');
  print(`${name} is over; longest waits: ${waits.join(', ')}; ${counts} finished after its first 10 s`);
  for (const { runs, count } of finished)
    if (count === 0 && !load.end.aborted) ledger.fault(`${name}: ${runs} made no progress`);
}

/** Repeats a put, a get and the wait for the put's event. Throws if one of them fails or exceeds the limit. */
async function probe(
  client: Client,
  id: string,
  longestMs: Record<'put' | 'get' | 'event', number>,
  over: AbortSignal,
): Promise<void> {
  const objects = client.namespace(RUNS);
  const stop = new AbortController();
  const { signal } = stop;
  const timed = async <Result>(call: keyof typeof longestMs, work: Promise<Result>): Promise<Result> => {
    const startMs = performance.now();
    const timer = setTimeout(
      () => stop.abort(new Error(`no ${call} within ${WAIT_LIMIT_MS} ms`)),
      WAIT_LIMIT_MS,
    );
    return work.finally(() => {
      clearTimeout(timer);
      longestMs[call] = Math.max(longestMs[call], performance.now() - startMs);
    });
  };
  const events = objects.watch({ prefix: id, initial: true, signal })[Symbol.asyncIterator]();
  const eventAt = async (position: number): Promise<void> => {
    for (let next = await events.next(); !next.done; next = await events.next())
      if (next.value.commit_seq >= position) return;
    signal.throwIfAborted();
  };
  try {
    while (!over.aborted) {
      const stored = await timed('put', objects.put({ id, body: null, ttl_seconds: 30 }, { signal }));
      await Promise.all([
        timed('get', objects.get(id, { signal })),
        timed('event', eventAt(stored.commit_seq)),
      ]);
      await delay(PROBE_PAUSE_MS);
    }
  } finally {
    stop.abort();
  }
}
