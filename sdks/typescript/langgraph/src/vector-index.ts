import type { ApiError, Client, Fence, SearchHit, SearchQuery } from '@agentstate/client';
import type { Stored } from './items.js';
import { hasCode, LATEST } from './responses.js';

const VECTOR_FIELD = { path: '$.embedding', metric: 'cosine' } as const;
const PROBE_AGAIN_MS = 60_000;

type Hits = readonly SearchHit<Stored['body']>[];

/** The state that all fenced views of an index share. */
interface Shared {
  namesField: boolean;
  findsBase64?: Promise<boolean>;
  nextProbeMs: number;
}

/** The server's index of the embeddings. */
export class VectorIndex {
  private readonly shared: Shared = { namesField: false, nextProbeMs: Infinity };
  private lease: Fence | undefined;

  constructor(
    private readonly client: Client,
    private readonly namespace: string,
    private readonly dimensions: number,
  ) {}

  /** Returns a view that stores settings only while this lease is held. */
  fencedBy(lease: Fence): VectorIndex {
    const index = Object.create(this) as VectorIndex;
    index.lease = lease;
    return index;
  }

  /** Stores the vector field in the settings of the namespace. Without that right, each search names it. */
  async setup(): Promise<void> {
    const { client, namespace, lease, shared } = this;
    try {
      // Settings take no fence, and would bring back a removed tenant.
      if (lease) await client.batch(namespace, [{ op: 'check', id: '-', if_none_match: '*' }], { lease });
      await client.configureSearch(namespace, { vector: { dimensions: this.dimensions, ...VECTOR_FIELD } });
    } catch (error) {
      // 404 means that only another port serves the requests of operators.
      if (![403, 404].includes((error as ApiError).status)) throw error;
      shared.namesField = true;
    }
  }

  async search(query: SearchQuery): Promise<Hits> {
    const send = (namesField = this.shared.namesField): Promise<Hits> =>
      this.client.search(
        this.namespace,
        namesField ? { vector_field: VECTOR_FIELD, ...query } : query,
        LATEST,
      );
    try {
      return await send();
    } catch (error) {
      if (!lacksSetup(error)) throw error;
    }
    try {
      await this.setup();
    } catch (error) {
      // A fence refuses no read.
      if (hasCode(error, 'fence_stale', 'lease_lost')) return send(true);
      throw error;
    }
    return send();
  }

  /** Returns a vector as base64, which takes a quarter of the space, once every node of the cluster can search that. */
  async encode(vector: number[]): Promise<number[] | string> {
    // Base64 would hide NaN, for which the client has a clear error.
    if (this.dimensions === 0 || !vector.every((value) => Number.isFinite(Math.fround(value)))) return vector;
    const { shared } = this;
    if (shared.findsBase64 === undefined || performance.now() >= shared.nextProbeMs)
      shared.findsBase64 = this.probe();
    return (await shared.findsBase64) ? toBase64(vector) : vector;
  }

  /** Also prepares the index, so that it grows with the items instead of delaying the first search. */
  private async probe(): Promise<boolean> {
    const { shared } = this;
    shared.nextProbeMs = Infinity;
    // No id has this prefix, so the search needs no index.
    const query = { vector: toBase64(Array<number>(this.dimensions).fill(1)), filter: { prefix: '-' } };
    try {
      await this.client.search(this.namespace, query, LATEST);
    } catch (error) {
      if (lacksSetup(error)) await this.setup().catch(() => undefined);
      else shared.nextProbeMs = performance.now() + PROBE_AGAIN_MS;
    }
    return shared.nextProbeMs === Infinity;
  }
}

const lacksSetup = (error: unknown): boolean =>
  hasCode(error, 'invalid_request') && (error as Error).message.includes('no vector');

function toBase64(vector: readonly number[]): string {
  const bytes = Buffer.alloc(4 * vector.length);
  vector.forEach((value, at) => bytes.writeFloatLE(value, 4 * at));
  return bytes.toString('base64');
}

/** Returns the numbers of a stored vector. */
export function decodeVector(stored: number[] | string): number[] {
  if (typeof stored !== 'string') return stored;
  const bytes = Buffer.from(stored, 'base64');
  return Array.from({ length: bytes.length / 4 }, (_, at) => bytes.readFloatLE(4 * at));
}
