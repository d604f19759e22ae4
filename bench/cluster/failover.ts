import type { ThreeNodes } from './three-nodes';

const ATTEMPT_EVERY_MS = 20;
const LIGHT_LOAD_MS = 1_000;
const TIMEOUT_MS = 30_000;

/**
 * Kills the leader under light load (a put every 20 ms through each other node). Returns the milliseconds from the
 * kill to the first acknowledgement of a put sent after it. The puts do not wait for each other, so that one that
 * hangs on the dead leader does not delay the measurement. The killed node is restarted before this function returns.
 */
export async function timeFailover(system: ThreeNodes): Promise<number> {
  const at = await system.leader();
  const survivors = [0, 1, 2].filter((node) => node !== at);
  let killedMs = Infinity;
  let key = 0;
  let finish: (elapsedMs: number) => void = () => undefined;
  const acknowledged = new Promise<number>((resolve) => (finish = resolve));
  const attempt = async (node: number): Promise<void> => {
    const sentMs = performance.now();
    const { method, path, body } = system.put(key++);
    const response = await fetch(`http://127.0.0.1:${system.nodes[node]?.port}${path}`, {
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
