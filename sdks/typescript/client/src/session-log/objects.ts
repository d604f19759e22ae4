// The requests of a session log.
import type { Client } from '../client.js';
import { AgentStateError, FenceStaleError, LeaseLostError } from '../errors.js';
import { type Fence, fenceHeaders } from '../lease/fence.js';
import type { Namespace } from '../namespace.js';
import type { BatchCondition, BatchOperation, Deletion, Query, StoredObject } from '../objects.js';
import type { ReadOptions } from '../request-options.js';
import { currentRun, type RunContext } from '../runs/context.js';
import { attempts, type RunFence } from '../runs/tenancy.js';
import { UnsettledWrites } from './unsettled-writes.js';

/** Reads must include the writes of other workers, even if the client prefers the nearest replica. */
export const LATEST: ReadOptions = { consistency: 'linearizable' };

export const MAX_RESULTS = 1_000;

export class Objects {
  readonly namespace: Namespace;
  readonly unsettled: UnsettledWrites;
  private lease: RunFence | undefined;

  constructor(
    private readonly client: Client,
    name: string,
    private readonly author: string,
  ) {
    this.namespace = client.namespace(name);
    this.unsettled = new UnsettledWrites(client, name);
  }

  /** The run of a bound store. */
  get run(): RunContext | undefined {
    return this.lease?.run;
  }

  /** Returns a view whose writes need this lease, instead of that of the current run. */
  fencedBy(lease: Fence): Objects {
    const objects = Object.create(this) as Objects;
    objects.lease = lease;
    return objects;
  }

  async get<Body>(ids: readonly string[]): Promise<(StoredObject<Body> | undefined)[]> {
    return (await this.namespace.getMany(ids, LATEST)).map((one) => (one ?? undefined) as StoredObject<Body>);
  }

  query(query: Query): Promise<StoredObject[]> {
    return this.namespace.query(query, { pageSize: MAX_RESULTS, ...LATEST }).all();
  }

  async batch(...ops: readonly BatchOperation[]): Promise<void> {
    await this.write('batch', ops[0]?.id ?? '', { ops });
  }

  async deletePrefix(prefix: string): Promise<void> {
    while ((await this.write<Deletion>('delete', prefix, { prefix })).more);
  }

  /** A plain request, because the calls of a namespace cannot name a default author. A run of the namespace fences it. */
  private async write<Result extends { readonly commit_seq: number }>(
    route: string,
    id: string,
    body: object,
  ): Promise<Result> {
    const { client } = this;
    const { name } = this.namespace;
    const run = currentRun();
    const lease = this.lease ?? (run?.namespace === name ? run.lease : undefined);
    const result = await this.fenced(lease, (fence) =>
      this.unsettled.send<Result>(route, id, body, {
        'x-actor': this.author,
        ...(fence && fenceHeaders(fence)),
      }),
    );
    if (client.position(name) !== undefined) client.saw(name, result.commit_seq);
    return result;
  }

  /**
   * A run's write needs the lease until the handler has ended that run, and then only the tenancy. With the tenancy alone, a
   * worker that has lost its run could still append to a session, or restore an erased one. An erasure also deletes the
   * runs of the session, so a write without its run needs the lease again.
   */
  private async fenced<Result>(
    fence: RunFence | undefined,
    write: (fence: Fence | undefined) => Promise<Result>,
  ): Promise<Result> {
    if (!fence?.run) return write(fence);
    const { finished } = attempts();
    const { id, lease } = fence.run;
    if (!finished.has(lease)) {
      try {
        return await write(lease);
      } catch (error) {
        const isRefused = error instanceof FenceStaleError || error instanceof LeaseLostError;
        // The end of the run may have overtaken the write.
        if (!isRefused || !finished.has(lease)) throw error;
      }
    }
    const [stored] = await this.get([`runs/run/${id}`]);
    return write(stored ? fence : { key: lease.key, token: lease.token });
  }
}

/** Returns the members of an operation that requires this version of an object, or its absence. */
export function unchanged(id: string, stored: StoredObject | undefined): { id: string } & BatchCondition {
  return stored ? { id, if_match: stored.commit_seq } : { id, if_none_match: '*' };
}

/** Returns a handler for `catch` that ignores the errors of these classes, by default all of the client. */
export function ignore(...kinds: (abstract new (...args: never[]) => Error)[]): (error: unknown) => void {
  return (error) => {
    if (!(kinds.length > 0 ? kinds : [AgentStateError]).some((kind) => error instanceof kind)) throw error;
  };
}
