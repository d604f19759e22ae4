import type { Endpoint } from '../options.js';
import type { Probes } from './probes.js';
import { WorkingRoutes } from './working-routes.js';

/** A failed endpoint is probed after a cooldown, which doubles with each consecutive failure. */
const FIRST_COOLDOWN_MS = 500;
const LONGEST_COOLDOWN_MS = 30_000;
/** The time between two of these probes. */
const PROBE_EVERY_MS = 3_000;

/** An endpoint or a leader. */
export interface Destination {
  readonly url: string;
  region: string | undefined;
  /** Until this time, the address gets no tilde paths, because its node is too old for them. */
  ordinaryPathsUntilMs: number;
  readonly routes: WorkingRoutes;
}

/** The state of one endpoint. */
export interface PooledEndpoint extends Destination {
  failures: number;
  /** The time of the next probe, by `performance.now()`; 0 unless the endpoint has failed. */
  cooldownEndsMs: number;
  isSilent: boolean;
}

/**
 * Selects the node for a request: the client's region first, then other regions, failed nodes, and silent ones. A failed
 * node returns only after a probe, so that no call pays for finding out that it is still sick.
 */
export class EndpointPool {
  private readonly endpoints: readonly PooledEndpoint[];

  constructor(
    endpoints: readonly Endpoint[],
    private readonly region: string | undefined,
    private readonly probes: Probes,
  ) {
    this.endpoints = endpoints.map(({ url, region: configured }) => ({
      url,
      region: configured,
      failures: 0,
      cooldownEndsMs: 0,
      isSilent: false,
      ordinaryPathsUntilMs: 0,
      routes: new WorkingRoutes(),
    }));
  }

  /** Returns the best endpoint that is not excluded. Starts the probes that are due, but never waits for them. */
  pick(
    excluded: ReadonlySet<PooledEndpoint>,
    allowedRegions?: readonly string[],
  ): PooledEndpoint | undefined {
    let best: PooledEndpoint | undefined;
    for (const endpoint of this.endpoints) {
      const { region, cooldownEndsMs } = endpoint;
      if (cooldownEndsMs > 0 && this.size > 1 && performance.now() >= cooldownEndsMs)
        void this.probe(endpoint);
      if (excluded.has(endpoint)) continue;
      if (allowedRegions && region !== undefined && !allowedRegions.includes(region)) continue;
      if (best === undefined || this.compare(endpoint, best) < 0) best = endpoint;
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

  /** Returns the URLs of the other endpoints, the best first. */
  others(url: string): readonly string[] {
    const others = this.endpoints.filter((endpoint) => endpoint.url !== url);
    return others.sort((left, right) => this.compare(left, right)).map((endpoint) => endpoint.url);
  }

  succeeded(url: string): void {
    for (const endpoint of this.endpoints) {
      if (endpoint.url !== url) continue;
      endpoint.failures = endpoint.cooldownEndsMs = 0;
      endpoint.isSilent = false;
    }
  }

  /** Starts a cooldown, if the address is that of an endpoint. */
  failed(url: string, { isSilent = false } = {}): void {
    for (const endpoint of this.endpoints) {
      // The calls that leave a silent endpoint are one failure.
      if (endpoint.url !== url || endpoint.isSilent) continue;
      const cooldownMs = Math.min(FIRST_COOLDOWN_MS * 2 ** endpoint.failures++, LONGEST_COOLDOWN_MS);
      endpoint.cooldownEndsMs = performance.now() + cooldownMs;
      endpoint.isSilent = isSilent;
    }
  }

  private compare(left: PooledEndpoint, right: PooledEndpoint): number {
    const { region } = this;
    return (
      Number(left.isSilent) - Number(right.isSilent) ||
      left.cooldownEndsMs - right.cooldownEndsMs ||
      (region === undefined ? 0 : Number(right.region === region) - Number(left.region === region))
    );
  }

  /** A node that is cut off from its cluster responds, but is not ready. */
  private async probe(endpoint: PooledEndpoint): Promise<void> {
    endpoint.cooldownEndsMs = performance.now() + PROBE_EVERY_MS;
    const response = await this.probes.send(endpoint.url, '/ready');
    if (response === undefined) return;
    endpoint.isSilent = false;
    if (response.status < 500) endpoint.cooldownEndsMs = 0;
  }
}
