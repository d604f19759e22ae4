import { Client } from '#client';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { cell } from '../markdown-table';
import { Latencies } from '../percentiles';
import { NAMESPACE } from '../workload';

const SAMPLES_PER_SECOND = 100;

/** Measures the time to the handler from a `send`, and from a put that fires a trigger. The first half warms up the code. */
export async function changeLatency(
  cluster: ThreeNodes,
  { seconds }: { readonly seconds: number },
): Promise<string[][]> {
  const client = new Client(urlsOf(cluster), { token: null });
  const runs = client.runs(NAMESPACE);
  const samples = seconds * SAMPLES_PER_SECOND;
  await runs.triggers.put('tickets', { changes: { prefix: 'tickets/' }, maxRunsPerHour: 2 * samples });

  let onStart: (start: { readonly id: string; readonly atMs: number }) => void = () => undefined;
  const measure = async (cause: () => Promise<unknown>): Promise<number> => {
    const started = new Promise<Parameters<typeof onStart>[0]>((resolve) => (onStart = resolve));
    const startMs = performance.now();
    await cause();
    const { id, atMs } = await started;
    await runs.wait(id);
    return atMs - startMs;
  };

  const stopping = new AbortController();
  const serving = runs.serve(({ id }) => Promise.resolve(onStart({ id, atMs: performance.now() })), {
    signal: stopping.signal,
  });
  const sends = new Latencies();
  const puts = new Latencies();
  try {
    for (let at = -samples; at < samples; at++) {
      const sendMs = await measure(() => runs.send(`thread-${at}`, null));
      const putMs = await measure(() =>
        client.put(NAMESPACE, { id: `tickets/${at}`, body: { status: 'open' } }),
      );
      if (at < 0) continue;
      sends.add(sendMs);
      puts.add(putMs);
    }
  } finally {
    stopping.abort();
    await serving;
  }

  const send = sends.summary();
  const put = puts.summary();
  return [
    ['until the handler starts', 'from a send', 'from a put', 'ratio'],
    ...(['p50', 'p95'] as const).map((at) => [
      `${at}, ms`,
      ...[send[at], put[at], put[at] / send[at]].map((figure) => cell(figure, 2)),
    ]),
  ];
}
