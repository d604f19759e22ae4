// The requests of a session log.
import type { Client } from '../client.js';
import { AgentStateError, FenceStaleError, LeaseLostError, PreconditionFailedError } from '../errors.js';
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

type Write<Result> = (fence: Fence | undefined, checks: readonly BatchOperation[]) => Promise<Result>;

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

  /** Takes up to 127 operations. A run of the namespace fences them. */
  async batch(...ops: readonly BatchOperation[]): Promise<void> {
    await this.fenced((fence, checks) =>
      this.send('batch', ops[0]?.id ?? '', { ops: [...checks, ...ops] }, fence),
    );
  }

  async deletePrefix(prefix: string): Promise<void> {
    const deleteSome: Write<Deletion> = async (fence, checks) => {
      // This route takes no checks, but neither can it restore anything.
      if (checks.length > 0) await this.send('batch', prefix, { ops: checks }, fence);
      return this.send<Deletion>('delete', prefix, { prefix }, fence);
    };
    while ((await this.fenced(deleteSome)).more);
  }

  /** A plain request, because the calls of a namespace cannot name a default author. */
  private async send<Result extends { readonly commit_seq: number }>(
    route: string,
    id: string,
    body: object,
    fence: Fence | undefined,
  ): Promise<Result> {
    const { client } = this;
    const { name } = this.namespace;
    const headers = { 'x-actor': this.author, ...(fence && fenceHeaders(fence)) };
    const result = await this.unsettled.send<Result>(route, id, body, headers);
    if (client.position(name) !== undefined) client.saw(name, result.commit_seq);
    return result;
  }

  /**
   * A run's write needs the lease until the handler has ended that run, and then only the tenancy. With the tenancy alone, a
   * worker that has lost its run could still append to a session, or restore an erased one. An erasure also deletes the
   * runs of the session, so a late write checks for its run in the same commit.
   */
  private async fenced<Result>(write: Write<Result>): Promise<Result> {
    const current = currentRun();
    const fence: RunFence | undefined =
      this.lease ?? (current?.namespace === this.namespace.name ? current.lease : undefined);
    if (!fence?.run) return write(fence, []);
    const { finished } = attempts();
    // The fence may have the tenancy of a later run, with which this write could restore a rewound turn.
    const { lease, tenancy } = fence.run;
    if (!finished.has(lease)) {
      try {
        return await write(lease, []);
      } catch (error) {
        const isRefused = error instanceof FenceStaleError || error instanceof LeaseLostError;
        // The end of the run may have overtaken the write.
        if (!isRefused || !finished.has(lease)) throw error;
      }
    }
    const id = `runs/run/${fence.run.id}`;
    try {
      return await write(tenancy, [{ op: 'check', id }]);
    } catch (error) {
      if (!(error instanceof PreconditionFailedError) || (await this.get([id]))[0]) throw error;
    }
    // The caller would retry a failed check. The server refuses the ended lease with the error of a fence.
    return write({ key: lease.key, token: lease.token }, []);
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
