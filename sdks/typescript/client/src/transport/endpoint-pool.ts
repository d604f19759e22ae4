import type { Endpoint } from '../options.js';
import { WorkingRoutes } from './working-routes.js';

/** After a failure, an endpoint is used last during a cooldown, which doubles with each consecutive failure. */
const FIRST_COOLDOWN_MS = 500;
const LONGEST_COOLDOWN_MS = 30_000;

/** The state of one endpoint. */
export interface PooledEndpoint {
  readonly url: string;
  region: string | undefined;
  failures: number;
  /** The end of the cooldown, by the pool's clock. */
  cooldownEndsMs: number;
  /** Until this time, the endpoint gets no tilde paths, because its node is too old for them. */
  ordinaryPathsUntilMs: number;
  readonly routes: WorkingRoutes;
}

/** Selects the node for a request: the client's region first, nodes with recent failures last. */
export class EndpointPool {
  private readonly endpoints: readonly PooledEndpoint[];

  constructor(
    endpoints: readonly Endpoint[],
    private readonly region: string | undefined,
    private readonly nowMs: () => number = () => Date.now(),
  ) {
    this.endpoints = endpoints.map(({ url, region: configured }) => ({
      url,
      region: configured,
      failures: 0,
      cooldownEndsMs: 0,
      ordinaryPathsUntilMs: 0,
      routes: new WorkingRoutes(),
    }));
  }

  /** Returns the best endpoint that is not excluded, or the one with the shortest remaining cooldown. */
  pick(
    excluded: ReadonlySet<PooledEndpoint>,
    allowedRegions?: readonly string[],
  ): PooledEndpoint | undefined {
    const nowMs = this.nowMs();
    let best: PooledEndpoint | undefined;
    let bestRank = Infinity;
    for (const endpoint of this.endpoints) {
      if (excluded.has(endpoint)) continue;
      const { region, cooldownEndsMs } = endpoint;
      if (allowedRegions && region !== undefined && !allowedRegions.includes(region)) continue;
      const isNear = this.region === undefined || region === this.region;
      const rank = cooldownEndsMs > nowMs ? cooldownEndsMs : isNear ? 0 : 1;
      if (rank < bestRank) {
        best = endpoint;
        bestRank = rank;
      }
    }
    return best;
  }

  /** The best of all endpoints. */
  get first(): PooledEndpoint {
    const endpoint = this.pick(new Set());
    if (endpoint === undefined) throw new Error('a pool has at least one endpoint');
    return endpoint;
  }

  get size(): number {
    return this.endpoints.length;
  }

  succeeded(endpoint: PooledEndpoint, region: string | null): void {
    endpoint.failures = 0;
    endpoint.cooldownEndsMs = 0;
    if (region !== null) endpoint.region = region;
  }

  failed(endpoint: PooledEndpoint): void {
    const cooldownMs = Math.min(FIRST_COOLDOWN_MS * 2 ** endpoint.failures, LONGEST_COOLDOWN_MS);
    endpoint.failures++;
    endpoint.cooldownEndsMs = this.nowMs() + cooldownMs;
  }
}
