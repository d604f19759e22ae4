import type { LoadResult } from './load-result';
import { Latencies } from './percentiles';
import { RawConnection, requestBytes } from './raw-connection';
import type { LoadRequest } from './workload';

interface LoadRun {
  readonly port: number;
  /** Sent in order, repeatedly. */
  readonly requests: readonly LoadRequest[];
  readonly connections: number;
  readonly seconds: number;
}

/** Keeps every connection busy for the given time. */
export async function connectionLoad({
  port,
  requests: run,
  connections,
  seconds,
}: LoadRun): Promise<LoadResult> {
  const endMs = performance.now() + seconds * 1000;
  return loadWhile({ port, requests: run, connections }, (nowMs) => nowMs < endMs);
}

/** Like {@link connectionLoad}, but runs until `shouldContinue` returns false. It receives `performance.now()`. */
export async function loadWhile(
  { port, requests: run, connections }: Omit<LoadRun, 'seconds'>,
  shouldContinue: (nowMs: number) => boolean,
): Promise<LoadResult> {
  return loadAll([{ port, requests: run.map(requestBytes) }], connections, shouldContinue);
}

/** A port, and the encoded requests for it. */
export interface Destination {
  readonly port: number;
  readonly requests: readonly Buffer[];
}

/** `hasUnsent`: the connection has not yet sent its whole share of the requests. */
type ShouldContinue = (nowMs: number, hasUnsent: boolean) => boolean;

/**
 * Divides the connections among the destinations by their numbers of requests. Each connection starts at a different
 * request of the list.
 */
export async function loadAll(
  destinations: readonly Destination[],
  connections: number,
  shouldContinue: ShouldContinue,
): Promise<LoadResult> {
  const latencies = new Latencies();
  const startMs = performance.now();
  let requestsLeft = destinations.reduce((sum, { requests }) => sum + requests.length, 0);
  const workers: Promise<void>[] = [];
  for (const destination of destinations) {
    const { length } = destination.requests;
    const count = Math.max(1, Math.round(((connections - workers.length) * length) / requestsLeft));
    requestsLeft -= length;
    const firstOf = (index: number): number => Math.floor((index * length) / count);
    for (let index = 0; index < count; index++)
      workers.push(
        runWorker(destination, { first: firstOf(index), end: firstOf(index + 1), shouldContinue, latencies }),
      );
  }
  await Promise.all(workers);
  const latency = latencies.summary();
  return { perSecond: (latency.count * 1000) / (performance.now() - startMs), latency };
}

interface Worker {
  readonly first: number;
  readonly end: number;
  readonly shouldContinue: ShouldContinue;
  readonly latencies: Latencies;
}

async function runWorker(
  { port, requests }: Destination,
  { first, end, shouldContinue, latencies }: Worker,
): Promise<void> {
  let fail: (error: Error) => void = () => undefined;
  const connection = await RawConnection.open(port, (error) => fail(error));
  try {
    await new Promise<void>((resolve, reject) => {
      fail = reject;
      let key = first;
      const next = (): void => {
        const sentMs = performance.now();
        const request = requests[key++ % requests.length];
        if (request === undefined) throw new Error('the load needs at least one request');
        connection.send(request, (status) => {
          const nowMs = performance.now();
          latencies.add(nowMs - sentMs);
          if (status !== 200) reject(new Error(`the server returned status ${status}`));
          else if (shouldContinue(nowMs, key < end)) next();
          else resolve();
        });
      };
      next();
    });
  } finally {
    connection.close();
  }
}
