import { ApiError, ConnectionError } from '../errors.js';
import { wait } from './waiting.js';

/** A restart or a failover is often over sooner, and needs no warning. */
const SILENCE_MS = 1_000;

/** Warns once for each outage, so that a program without a server doesn't retry in silence. */
export class Outage {
  private isReported = false;

  constructor(private readonly warn: (message: string) => void) {}

  /** Waits before a retry. Warns during the wait once the request, begun at `startMs`, has found no node for a second. */
  async pause(
    delayMs: number,
    failure: { readonly error: unknown; readonly url: string; readonly startMs: number },
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const problem = describe(failure.error, failure.url);
    const silentMs = Math.max(0, failure.startMs + SILENCE_MS - Date.now());
    if (problem === undefined || silentMs > delayMs) return wait(delayMs, signal);
    await wait(silentMs, signal);
    if (!this.isReported) {
      this.isReported = true;
      this.warn(
        `agentstate: ${problem}; still retrying. If no server is running, start one with "npm start" or ` +
          '"agentstate serve". To use another server, set AGENTSTATE_ENDPOINT.',
      );
    }
    await wait(delayMs - silentMs, signal);
  }

  /** Records that a node has responded. */
  end(): void {
    this.isReported = false;
  }
}

/** Returns `undefined` if a node has responded. */
function describe(error: unknown, url: string): string | undefined {
  if (error instanceof ConnectionError) return error.message;
  const isGateway = error instanceof ApiError && error.code === '' && error.status >= 502;
  return isGateway ? `the gateway ${url} reaches no node (${error.status})` : undefined;
}
