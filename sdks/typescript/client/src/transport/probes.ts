import { Deadline } from './deadline.js';
import { type HttpResponse, probeRequest, type Transport } from './transport.js';

const PROBE_TIMEOUT_MS = 1_500;

/** Requests without a token that test an address. No call waits for them, and they never reject. */
export class Probes {
  constructor(private readonly transport: Transport) {}

  /** Returns `undefined` if there is no response. Any status counts, because a gateway may deny the path. */
  async send(url: string, path: string, timeoutMs = PROBE_TIMEOUT_MS): Promise<HttpResponse | undefined> {
    const deadline = new Deadline(url, timeoutMs, undefined);
    try {
      return await this.transport.handleRequest(probeRequest(url, path, deadline));
    } catch {
      return undefined;
    } finally {
      deadline.clear({ isStreaming: false });
    }
  }

  /**
   * Whether an address fails a probe before and after another address passes one. Without that comparison, a pause of this
   * process or a fault of its own network would look like a frozen node.
   */
  async isSilent(url: string, others: readonly string[]): Promise<boolean> {
    if (await this.send(url, '/health')) return false;
    for (const other of others) {
      if (await this.send(other, '/health')) return !(await this.send(url, '/health'));
    }
    return false;
  }
}
