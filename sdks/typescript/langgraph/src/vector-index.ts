import type { ApiError, Client, SearchHit, SearchQuery } from '@agentstate/client';
import type { Stored } from './items.js';
import { hasCode, LATEST } from './responses.js';

const VECTOR_FIELD = { path: '$.embedding', metric: 'cosine' } as const;
const PROBE_AGAIN_MS = 60_000;

type Hits = readonly SearchHit<Stored['body']>[];

/** The server's index of the embeddings. */
export class VectorIndex {
  private namesField = false;
  private findsBase64: Promise<boolean> | undefined;
  private nextProbeMs = Infinity;

  constructor(
    private readonly client: Client,
    private readonly namespace: string,
    private readonly dimensions: number,
  ) {}

  /** Stores the vector field in the settings of the namespace. Without that right, each search names it. */
  async setup(): Promise<void> {
    try {
      await this.client.configureSearch(this.namespace, {
        vector: { dimensions: this.dimensions, ...VECTOR_FIELD },
      });
    } catch (error) {
      // 404 means that only another port serves the requests of operators.
      if (![403, 404].includes((error as ApiError).status)) throw error;
      this.namesField = true;
    }
  }

  async search(query: SearchQuery): Promise<Hits> {
    const send = (): Promise<Hits> => {
      const request = this.namesField ? { vector_field: VECTOR_FIELD, ...query } : query;
      return this.client.search(this.namespace, request, LATEST);
    };
    return send().catch(async (error: unknown) => {
      if (!lacksSetup(error)) throw error;
      await this.setup();
      return send();
    });
  }

  /** Returns a vector as base64, which takes a quarter of the space, once every node of the cluster can search that. */
  async encode(vector: number[]): Promise<number[] | string> {
    // Base64 would hide NaN, for which the client has a clear error.
    if (this.dimensions === 0 || !vector.every((value) => Number.isFinite(Math.fround(value)))) return vector;
    if (this.findsBase64 === undefined || performance.now() >= this.nextProbeMs)
      this.findsBase64 = this.probe();
    return (await this.findsBase64) ? toBase64(vector) : vector;
  }

  /** Also prepares the index, so that it grows with the items instead of delaying the first search. */
  private async probe(): Promise<boolean> {
    this.nextProbeMs = Infinity;
    // No id has this prefix, so the search needs no index.
    const query = { vector: toBase64(Array<number>(this.dimensions).fill(1)), filter: { prefix: '-' } };
    try {
      await this.client.search(this.namespace, query, LATEST);
    } catch (error) {
      if (lacksSetup(error)) await this.setup().catch(() => undefined);
      else this.nextProbeMs = performance.now() + PROBE_AGAIN_MS;
    }
    return this.nextProbeMs === Infinity;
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
