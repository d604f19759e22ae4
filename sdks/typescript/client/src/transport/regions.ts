import { ApiError, RegionNotAllowedError } from '../errors.js';
import type { EndpointPool, PooledEndpoint } from './endpoint-pool.js';

/** After this time a namespace returns to the preferred endpoint, because its pin may allow that again. */
const REMEMBER_MS = 600_000;
const MAX_NAMESPACES = 100_000;
const NAMESPACE_PATH = /^\/v1\/([^/?]+)\//;

/** The regions to which nodes have referred the requests of each namespace. */
export class KnownRegions {
  private readonly byNamespace = new Map<
    string,
    { readonly regions: readonly string[]; readonly untilMs: number }
  >();

  get(path: string): readonly string[] | undefined {
    const known = this.byNamespace.size > 0 ? this.byNamespace.get(namespaceOf(path) ?? '') : undefined;
    return known && performance.now() < known.untilMs ? known.regions : undefined;
  }

  learn(path: string, error: unknown): void {
    const ns = namespaceOf(path);
    const regions = referralOf(error);
    if (ns === undefined || regions === undefined) return;
    if (this.byNamespace.size >= MAX_NAMESPACES) this.byNamespace.clear();
    this.byNamespace.set(ns, { regions, untilMs: performance.now() + REMEMBER_MS });
  }
}

/** The endpoints that remain for one request. */
export class EndpointChoice {
  private readonly refusing = new Set<PooledEndpoint>();
  private allowedRegions: readonly string[] | undefined;

  constructor(
    private readonly pool: EndpointPool,
    private readonly known: KnownRegions,
    private readonly path: string,
  ) {}

  /** Known regions may be outdated, so they count only while one of their endpoints works. */
  next(): PooledEndpoint {
    const regions = this.known.get(this.path);
    const likely = regions && this.pool.pick(this.refusing, regions);
    if (likely?.cooldownEndsMs === 0) return likely;
    // If no endpoint qualifies, the best of all is used.
    return this.pool.pick(this.refusing, this.allowedRegions) ?? this.pool.first;
  }

  /** Excludes an endpoint that would fail again. Returns whether another one may serve the request. */
  exclude(endpoint: PooledEndpoint, error: unknown): boolean {
    this.refusing.add(endpoint);
    if (error instanceof RegionNotAllowedError) {
      endpoint.region = error.problem.region ?? endpoint.region;
      this.allowedRegions = error.problem.allowed_regions;
    }
    return this.pool.pick(this.refusing, this.allowedRegions) !== undefined;
  }

  /**
   * Forgets the refusals if the last one refers to a region that has refused before, and returns whether it does. Then the
   * pin has changed in between, or one node has not applied the change yet.
   */
  resetIfReferredBack(error: unknown): boolean {
    const regions = namespaceOf(this.path) === undefined ? undefined : referralOf(error);
    if (![...this.refusing].some(({ region }) => region !== undefined && regions?.includes(region)))
      return false;
    this.refusing.clear();
    return true;
  }
}

/** Returns the regions that serve a request instead of the node's own. A 451 without `region` is about a fork's target. */
export function referralOf(error: unknown): readonly string[] | undefined {
  if (!(error instanceof ApiError)) return undefined;
  const { region, allowed_regions: allowed, serving_regions: serving } = error.problem;
  const regions = error instanceof RegionNotAllowedError && region !== undefined ? allowed : serving;
  return Array.isArray(regions) ? (regions as readonly string[]) : undefined;
}

const namespaceOf = (path: string): string | undefined => NAMESPACE_PATH.exec(path)?.[1];
