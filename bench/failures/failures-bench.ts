import { setTimeout as delay } from 'node:timers/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import { etcdNodes, findEtcd } from '../cluster/etcd-nodes';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { installEtcd3 } from '../sdk/clients';
import { type Fault, FAULTS, REGIONS } from './faults';
import { PeerNetwork } from './peer-network';
import { agentstateStore, etcdStore, type Store } from './stores';

const CALL_EVERY_MS = 100;
const WARM_UP_MS = 2_000;
/** A call is normal if it succeeds within this time, and an event if it follows its put's response within it. */
const NORMAL_MS = 1_000;

interface FailuresOptions {
  readonly seconds: number;
  readonly rows: readonly string[] | undefined;
  readonly print: (line: string) => void;
}

interface System {
  start(folder: string, network: PeerNetwork): Promise<ThreeNodes>;
  connect(urls: string[]): Store;
}

const AGENTSTATE: System = {
  start: (folder, { advertise }) => agentstateNodes(folder, {}, 3, { advertise, regions: REGIONS }),
  connect: agentstateStore,
};

/** Measures how long a client with all three endpoints notices a lasting fault of the node that it lists first. */
export async function failuresBench({
  seconds,
  rows = Object.keys(FAULTS),
  print,
}: FailuresOptions): Promise<void> {
  const scratch = new Scratch();
  try {
    const hasEtcd = findEtcd(print);
    const Etcd3 = hasEtcd ? await installEtcd3(await scratch.folder()) : undefined;
    const etcd: System | undefined = Etcd3 && {
      start: (folder, { advertise }) => etcdNodes(folder, advertise),
      connect: (urls) => etcdStore(Etcd3, urls),
    };
    print(`${'seconds until normal'.padEnd(24)}${'puts, gets, watches'.padEnd(24)}etcd`);
    for (const name of rows) {
      const fault = FAULTS[name];
      if (fault === undefined) throw new Error(`there is no fault ${name}`);
      for (const role of ['leader', 'follower'] as const) {
        const ours = await measure(AGENTSTATE, fault, role, seconds);
        const theirs = etcd && name !== 'outside-pin' ? await measure(etcd, fault, role, seconds) : '';
        print(`${`${name}, ${role}`.padEnd(24)}${ours.padEnd(24)}${theirs}`);
      }
    }
  } finally {
    await scratch.clear();
  }
}

async function measure(
  system: System,
  fault: Fault,
  role: 'leader' | 'follower',
  seconds: number,
): Promise<string> {
  const scratch = new Scratch();
  try {
    const network = scratch.keep(new PeerNetwork());
    const cluster = await system.start(await scratch.folder(), network);
    scratch.keep({ stop: () => cluster.kill() });
    network.nodes = cluster.nodes;
    const urls = urlsOf(cluster);
    await scratch.keep(system.connect(urls)).put('read', '');
    const leader = await cluster.leader();
    const [sick, peer] = role === 'leader' ? [leader, (leader + 1) % 3] : [(leader + 1) % 3, leader];
    const scene = { cluster, network, sick, peer, store: scratch.keep(system.connect([urls[peer]!])) };
    await fault.prepare?.(scene);
    const store = scratch.keep(system.connect([urls[sick]!, ...urls.toSpliced(sick, 1)]));
    const [times] = await Promise.all([
      observe(store, seconds),
      delay(WARM_UP_MS).then(() => fault.start(scene)),
    ]);
    return times.map((time) => (time < seconds - 1 ? time.toFixed(1) : `>${seconds - 1}`)).join(', ');
  } finally {
    await scratch.clear();
  }
}

/** When a call, or the wait for an event, began and ended. */
interface Wait {
  readonly startMs: number;
  endMs: number;
  hasFailed?: boolean;
}

/** Returns the seconds from the warm-up's end to the end of the last put, get and wait for an event that was not normal. */
async function observe(store: Store, seconds: number): Promise<number[]> {
  const faultMs = performance.now() + WARM_UP_MS;
  const [puts, gets] = [new Map<string, Wait>(), new Map<string, Wait>()];
  const arrivalsMs = new Map<string, number>();
  store.watch('put-', (id) => arrivalsMs.set(id, performance.now()));
  for (let at = 0; performance.now() < faultMs + 1_000 * seconds; at++) {
    const id = `put-${at}`;
    puts.set(id, timed(store.put(id, '')));
    gets.set(id, timed(store.get('read')));
    await delay(CALL_EVERY_MS);
  }
  await delay(2 * NORMAL_MS);
  // A watch has no events from before its start.
  const first = Math.max(
    0,
    [...puts.keys()].findIndex((id) => arrivalsMs.has(id)),
  );
  const events = [...puts]
    .slice(first)
    .filter(([, put]) => !put.hasFailed)
    .map(([id, put]): Wait => ({ startMs: put.endMs, endMs: arrivalsMs.get(id) ?? Infinity }));
  events.push({
    startMs: faultMs,
    endMs: Math.min(...[...arrivalsMs.values()].filter((ms) => ms > faultMs)),
  });
  return [[...puts.values()], [...gets.values()], events].map((waits) => {
    const abnormal = waits.filter(
      ({ startMs, endMs, hasFailed }) => hasFailed ?? endMs - startMs > NORMAL_MS,
    );
    return Math.max(0, ...abnormal.map(({ endMs }) => endMs - faultMs)) / 1_000;
  });
}

function timed(call: Promise<unknown>): Wait {
  const wait: Wait = { startMs: performance.now(), endMs: Infinity };
  void call.catch(() => (wait.hasFailed = true)).then(() => (wait.endMs = performance.now()));
  return wait;
}
