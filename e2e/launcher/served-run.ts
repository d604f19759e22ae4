import { randomUUID } from 'node:crypto';
import {
  type Client,
  type Run,
  type RunEvent,
  type RunHandler,
  type RunHandlers,
  type Runs,
  type ServeOptions,
  validOutput,
} from '../../sdks/typescript/client/src';

/** Runs a worker in this process during a test, and stops it in an orderly way. */
export async function whileServing<Result>(
  runs: Runs,
  handler: RunHandler | RunHandlers,
  options: ServeOptions,
  test: () => Promise<Result>,
): Promise<Result> {
  const stop = new AbortController();
  const served = runs.serve(handler, {
    retryDelayMs: 1,
    signal: stop.signal,
    onError: () => undefined,
    ...options,
  });
  try {
    return await test();
  } finally {
    stop.abort();
    await served;
  }
}

/** Serves one run in a new namespace, and approves its questions, except those whose id begins with `never`. */
export function servedRun(
  client: Client,
  handler: RunHandler,
  options: ServeOptions,
): Promise<Run & { readonly shown: readonly unknown[] }> {
  const runs = client.runs(randomUUID());
  return whileServing(runs, handler, { concurrency: 2, ...options }, async () => {
    const { id } = await runs.send('t', null);
    const events: RunEvent[] = [];
    for await (const event of runs.events(id)) {
      events.push(event);
      if (event.type === 'waiting' && !event.data.id.startsWith('never'))
        await runs.answer(id, event.data.id, true);
    }
    return { ...(await runs.get(id)), shown: validOutput(events).map(({ data }) => data) };
  });
}
