import { setTimeout as delay } from 'node:timers/promises';
import { NATS, NATS_IS_MISSING } from '../../tools/launcher/nats-server';
import type { Program } from '../../tools/launcher/program';
import { until } from '../../tools/launcher/until';
import { Latencies } from '../percentiles';
import { NAMESPACE } from '../workload';
import { steadyPuts } from './steady-puts';
import { ROUND_TRIP_MS, type TwoRegions, withTwoRegions } from './two-regions';
import type { WatchBenchOptions } from './watch-bench';
import { openWatchers, SENT } from './watchers';

const PUTS_PER_SECOND = 100;
/** Time for the last events to arrive. */
const SETTLE_MS = 500;
/** Nodes take ten seconds to measure their distances. */
const WARM_UP_SECONDS = 10;

interface ClusterView {
  readonly groups: readonly {
    readonly group_id: number;
    readonly leader: string | null;
    readonly members: readonly { readonly node_id: string }[];
  }[];
}

/** Measures how long an event takes to the watchers of a distant region, and how often it crosses to that region. */
export async function distanceBench({ seconds, print }: WatchBenchOptions): Promise<void> {
  if (NATS === undefined) print(NATS_IS_MISSING);
  print(`${PUTS_PER_SECOND} puts/s at the only voter; watchers on three nodes, ${ROUND_TRIP_MS / 2} ms away`);
  for (const usesNats of NATS === undefined ? [false] : [false, true]) {
    await withTwoRegions(usesNats, async (regions) => {
      for (const farReplicas of [0, 1]) {
        print(`--- ${usesNats ? 'with' : 'without'} NATS, replicas in the watchers' region: ${farReplicas}`);
        const holders = await place(regions.home, farReplicas);
        if (farReplicas === 0) await putSteadily(regions.home, WARM_UP_SECONDS);
        await delay(SETTLE_MS);
        for (const line of await measure(regions, holders, seconds)) print(line);
      }
    });
  }
}

/** Resolves with the names of the nodes that have a replica, once the namespace has reached them. */
async function place({ port }: Program, farReplicas: number): Promise<readonly string[]> {
  const admin = `http://127.0.0.1:${port}/admin`;
  const url = `${admin}/namespaces/${encodeURIComponent(NAMESPACE)}`;
  const settings = {
    replicas: 1,
    home_region: 'home',
    ...(farReplicas > 0 && { read_replicas: { far: farReplicas } }),
  };
  const request = {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(settings),
  };
  await until('the settings', async () => (await fetch(url, request)).ok);
  return until('the placement', async () => {
    const status = (await (await fetch(url)).json()) as { state: string; group_id: number };
    const { groups } = (await (await fetch(`${admin}/cluster`)).json()) as ClusterView;
    const { leader, members = [] } = groups.find(({ group_id }) => group_id === status.group_id) ?? {};
    const isPlaced = status.state === 'active' && leader === 'node-1' && members.length === 1 + farReplicas;
    return isPlaced && members.map(({ node_id }) => node_id);
  });
}

async function measure(
  { home, far, links }: TwoRegions,
  holders: readonly string[],
  seconds: number,
): Promise<readonly string[]> {
  const watchers = [...far].map(([name, { port }]) => ({
    name,
    port,
    timers: { sinceSent: new Latencies(), sinceWritten: new Latencies() },
  }));
  const open = await openWatchers(watchers);
  await delay(SETTLE_MS);
  let crossings = 0;
  for (const link of links)
    link.observe((bytes) => (crossings += bytes.toString('latin1').split(SENT).length - 1));
  const puts = (await putSteadily(home, seconds)).summary().count;
  await delay(SETTLE_MS);
  for (const watcher of open) watcher.destroy();
  const lines = watchers.map(({ name, timers }) => {
    const { p50, p95, count } = timers.sinceSent.summary();
    const position = `${holders.includes(name) ? 'with' : 'without'} a replica`;
    return `${name}, ${position}: p50 ${p50.toFixed(0)}  p95 ${p95.toFixed(0)} ms from put to event; ${count} of ${puts} events`;
  });
  return [...lines, `crossings per event: ${(crossings / puts).toFixed(2)}`];
}

function putSteadily({ port }: Program, seconds: number): Promise<Latencies> {
  return steadyPuts({ port, seconds, putsPerSecond: PUTS_PER_SECOND, keys: 1_000, kinds: 1 });
}
