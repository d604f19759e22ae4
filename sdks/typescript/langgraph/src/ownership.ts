// Write ownership of a thread, as proposed in langchain-ai/langgraph#8894.
import { randomUUID } from 'node:crypto';
import type { Client, Fence } from '@agentstate/client';
import { threadPrefix } from './ids.js';
import { hasCode } from './responses.js';

/** A claim never waits for the lease to expire, so the lease can be long, and needs no timer. */
const LEASE_SECONDS = 86_400;
const RENEW_AFTER_MS = 3_600_000;

/** A write was refused because its worker no longer owns the thread. */
export class StaleWriteOwnerError extends Error {
  /** The name of the class. */
  override readonly name = 'StaleWriteOwnerError';
  /** Identifies the error without an import of this package. */
  readonly isStaleWriteOwnerError = true;

  /** @internal */
  constructor(
    /** The thread. */
    readonly threadId: string,
    cause: unknown,
  ) {
    super(
      `this worker no longer owns thread ${JSON.stringify(threadId)}; stop this run, or claim the thread again and resume it`,
      { cause },
    );
  }
}

/** The right to write one thread. */
export class Ownership {
  constructor(
    readonly threadId: string,
    private readonly fence: Fence,
    private readonly renew?: () => Promise<void>,
  ) {}

  /** The owner of the lease. */
  get name(): string {
    return (this.fence as Fence & { owner?: string }).owner ?? this.fence.key;
  }

  /** All claims use the same owner name: the server then issues a new token at once, and rejects the old one. */
  static async claim(client: Client, namespace: string, threadId: string): Promise<Ownership> {
    const send = async (action: string, token?: number): Promise<Fence> => {
      const { json } = await client.request('POST', `/v1/${encodeURIComponent(namespace)}/lease/${action}`, {
        body: { key: threadPrefix(threadId), owner: 'langgraph', ttl: LEASE_SECONDS, token },
        headers: { 'idempotency-key': randomUUID() },
      });
      return json as Fence;
    };
    const fence = await send('acquire');
    let renewedMs = Date.now();
    return new Ownership(threadId, fence, async () => {
      if (Date.now() - renewedMs < RENEW_AFTER_MS) return;
      await send('renew', fence.token);
      renewedMs = Date.now();
    });
  }

  /** Sends a write with the fencing token, which the server checks in the same commit. */
  async write<Result>(threadId: string, send: (lease: Fence) => Promise<Result>): Promise<Result> {
    if (String(threadId) !== String(this.threadId))
      throw new Error(
        `this saver writes only thread ${JSON.stringify(this.threadId)}; claim thread ${JSON.stringify(threadId)} separately`,
      );
    return whileOwned(threadId, async () => {
      await this.renew?.();
      return send(this.fence);
    });
  }
}

/** Turns the refusal of a write's fence into a `StaleWriteOwnerError`. */
export async function whileOwned<Result>(threadId: string, write: () => Promise<Result>): Promise<Result> {
  try {
    return await write();
  } catch (error) {
    throw hasCode(error, 'fence_stale', 'lease_lost') ? new StaleWriteOwnerError(threadId, error) : error;
  }
}
