import type { Client } from '../client.js';
import { ConfigurationError, UnknownRouteError } from '../errors.js';
import { currentRun, type RunContext } from '../runs/context.js';

/**
 * Ends the runs of a thread before its deletion, because their worker would write it again. Returns the option `runsOf` for
 * its erasure. A handler that deletes its own thread keeps running. `own` is the run of a bound store.
 */
export async function endRuns(
  client: Client,
  namespace: string,
  thread: string,
  own: RunContext | undefined = currentRun(),
): Promise<string | undefined> {
  if (own?.namespace === namespace && own.thread === thread) return undefined;
  try {
    await client.runs(namespace).terminate(thread);
    return thread;
  } catch (error) {
    // No run can have a thread with this name, or the server has no routes for runs.
    if (error instanceof ConfigurationError || error instanceof UnknownRouteError) return undefined;
    throw error;
  }
}
