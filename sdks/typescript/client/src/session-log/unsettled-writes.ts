import type { Client } from '../client.js';
import { ApiError, StorageFullError } from '../errors.js';
import { randomId } from '../ids.js';
import { isTransient } from '../transport/sender.js';

/** No network or gateway holds a request for this long. */
const LIFETIME_MS = 3_600_000;

interface Write {
  readonly ns: string;
  readonly id: string;
  readonly failedMs: number;
}

/** By their idempotency keys. An application may create an adapter for each request, so they belong to the client. */
const WRITES = new WeakMap<Client, Map<string, Write>>();

const isUnknown = (error: unknown): boolean =>
  !(error instanceof ApiError) || (isTransient(error) && !(error instanceof StorageFullError));

/** Sends the writes of an adapter. One that has failed without a result may still arrive, until it is settled. */
export class UnsettledWrites {
  private readonly writes: Map<string, Write>;

  /** Sends no request. */
  constructor(
    private readonly client: Client,
    private readonly ns: string,
  ) {
    this.writes = WRITES.get(client) ?? new Map<string, Write>();
    WRITES.set(client, this.writes);
  }

  /** Posts a write to a route of the namespace, such as `batch`. `id` is one of its objects, or their prefix. */
  async send<Result>(
    route: string,
    id: string,
    body: object,
    headers: Record<string, string>,
  ): Promise<Result> {
    const key = randomId();
    try {
      return (await this.post(route, body, { 'idempotency-key': key, ...headers })) as Result;
    } catch (error) {
      if (isUnknown(error)) this.writes.set(key, { ns: this.ns, id, failedMs: performance.now() });
      throw error;
    }
  }

  /**
   * Ensures that no failed write to an id with this prefix is applied later. Sends a check with its idempotency key: the
   * server runs whichever of the two arrives first, and refuses the other.
   */
  async settle(prefix: string): Promise<void> {
    for (const [key, { ns, id, failedMs }] of [...this.writes]) {
      if (performance.now() - failedMs < LIFETIME_MS) {
        if (ns !== this.ns || !id.startsWith(prefix)) continue;
        await this.post('batch', { ops: [{ op: 'check', id }] }, { 'idempotency-key': key }).catch(
          (error: unknown) => {
            if (isUnknown(error)) throw error;
          },
        );
      }
      this.writes.delete(key);
    }
  }

  private async post(route: string, body: object, headers: Record<string, string>): Promise<unknown> {
    const path = `/v1/${encodeURIComponent(this.ns)}/${route}`;
    return (await this.client.request('POST', path, { body, headers })).json;
  }
}
