import { StateError } from '#contracts';

/** Clients whose forks and merges run at the same time on a node, and the requests that each may have waiting. */
const RUNNING_CLIENTS = 16;
const WAITING_REQUESTS = 64;

/** Runs the forks and merges of a client one after another, because a small request can copy much data. */
export class CopyQueue {
  private readonly clients = new Map<string, { last: Promise<unknown>; requests: number }>();

  async run<Result>(client: string, copy: () => Promise<Result>): Promise<Result> {
    const queue = this.clients.get(client) ?? { last: Promise.resolve(), requests: 0 };
    if (queue.requests >= WAITING_REQUESTS)
      throw new StateError(
        'rate_limited',
        'Too many forks and merges of this client are waiting. Send fewer at once.',
      );
    if (queue.requests === 0 && this.clients.size >= RUNNING_CLIENTS)
      throw new StateError(
        'overloaded',
        'This node runs too many forks and merges. Try again, or use another node.',
      );
    this.clients.set(client, queue);
    queue.requests += 1;
    const result = queue.last.then(copy, copy);
    queue.last = result;
    try {
      return await result;
    } finally {
      if (--queue.requests === 0) this.clients.delete(client);
    }
  }
}
