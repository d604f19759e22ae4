import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { agentstateNodes } from './agentstate-nodes';
import { etcdNodes, findEtcd } from './etcd-nodes';
import type { ThreeNodes } from './three-nodes';

const ATTEMPT_EVERY_MS = 20;
const LIGHT_LOAD_MS = 1_000;
const TIMEOUT_MS = 30_000;

interface FailoverOptions {
  readonly rounds: number;
  readonly print: (line: string) => void;
}

/** Measures how long writes stop after the leader is killed, with three nodes of this project and of etcd. */
export async function failoverBench({ rounds, print }: FailoverOptions): Promise<void> {
  const hasEtcd = findEtcd(print);
  for (const start of hasEtcd ? [agentstateNodes, etcdNodes] : [agentstateNodes]) {
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
    let system: ThreeNodes | undefined;
    try {
      system = await start(folder);
      const seconds: string[] = [];
      while (seconds.length < rounds) seconds.push(((await timeFailover(system)) / 1000).toFixed(2));
      print(`${system.name}: from SIGKILL to the next write ${seconds.join(', ')} s`);
    } finally {
      await system?.kill();
      await rm(folder, { recursive: true, force: true });
    }
  }
}

/**
 * Kills the leader under light load (a put every 20 ms through each other node). Returns the milliseconds from the
 * kill to the first acknowledgement of a put sent after it. The puts do not wait for each other, so that one that
 * hangs on the dead leader does not delay the measurement. The killed node is restarted before this function returns.
 */
async function timeFailover(system: ThreeNodes): Promise<number> {
  const at = await system.leader();
  const survivors = [0, 1, 2].filter((node) => node !== at);
  let killedMs = Infinity;
  let key = 0;
  let finish: (elapsedMs: number) => void = () => undefined;
  const acknowledged = new Promise<number>((resolve) => (finish = resolve));
  const attempt = async (node: number): Promise<void> => {
    const sentMs = performance.now();
    const { method, path: route, body } = system.put(key++);
    const response = await fetch(`http://127.0.0.1:${system.nodes[node]?.port}${route}`, {
      method,
      ...(body === undefined ? {} : { body }),
      headers: { 'content-type': 'application/json' },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    await response.arrayBuffer();
    if (response.ok && sentMs >= killedMs) finish(performance.now() - killedMs);
  };
  const attempts = new Set<Promise<void>>();
  const timer = setInterval(() => {
    for (const node of survivors) {
      // Puts fail while there is no leader.
      const running = attempt(node)
        .catch(() => undefined)
        .finally(() => attempts.delete(running));
      attempts.add(running);
    }
  }, ATTEMPT_EVERY_MS);
  try {
    await new Promise((resolve) => setTimeout(resolve, LIGHT_LOAD_MS));
    const killed = system.nodes[at]?.kill();
    killedMs = performance.now();
    await killed;
    const timeout = new Promise<never>((_, reject) => {
      setTimeout(
        () => reject(new Error(`${system.name} accepted no write within ${TIMEOUT_MS} ms`)),
        TIMEOUT_MS,
      ).unref();
    });
    return await Promise.race([acknowledged, timeout]);
  } finally {
    clearInterval(timer);
    await Promise.all(attempts);
    await system.restart(at);
  }
}
