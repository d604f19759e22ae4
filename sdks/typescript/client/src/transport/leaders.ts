import { ApiError, UnknownRouteError } from '../errors.js';
import type { Settings } from '../options.js';
import type { Destination } from './endpoint-pool.js';
import type { Probes } from './probes.js';
import type { OutgoingRequest, ResponseHeaders } from './transport.js';
import { WorkingRoutes } from './working-routes.js';

/** Time that a leader's address gets to respond, before the client uses its endpoints again. */
export const LEADER_TIMEOUT_MS = 2_000;
/** An address is verified at most this often, and used for twice as long afterwards. */
const VERIFY_EVERY_MS = 15_000;
/** Fewer writes don't repay the additional request and connection. */
const WRITES_PER_VERIFICATION = 10;
const MAX_ENTRIES = 10_000;
const ORIGIN = /^https?:\/\/[\w.:[\]-]{1,260}$/;
/** Statuses that the configured endpoints may not return: a proxy there may add credentials, for example. */
const ROUTE_FAILURES = new Set([401, 403, 408, 451, 502, 503, 504]);

/** A leader that a response has named. */
export interface Leader extends Destination {
  readonly instance: string;
  /** Whether it may be in another region than the node that named it. */
  readonly isAnyRegion: boolean;
  writes: number;
  verifyAtMs: number;
  verifiedUntilMs: number;
}

/**
 * The leaders of the namespaces that a client writes to. From the client's network, an advertised address may lead
 * nowhere or to another server. It is therefore used only after a request without a token has reached the named node.
 */
export class Leaders {
  private readonly byNamespace = new Map<string, Leader>();
  private readonly byHint = new Map<string, Leader>();

  constructor(
    private readonly settings: Pick<Settings, 'followLeader' | 'endpoints' | 'region'>,
    private readonly probes: Probes,
  ) {}

  /** Returns the verified leader for a request. Never waits: verification runs in the background. */
  pick(request: OutgoingRequest): Leader | undefined {
    const leader = suitsLeader(request) ? this.byNamespace.get(namespaceOf(request)) : undefined;
    if (leader === undefined) return undefined;
    const nowMs = Date.now();
    if (++leader.writes >= WRITES_PER_VERIFICATION && nowMs >= leader.verifyAtMs) {
      leader.writes = 0;
      leader.verifyAtMs = nowMs + VERIFY_EVERY_MS;
      void this.isReached(leader).then((isReached) => {
        leader.verifiedUntilMs = isReached ? nowMs + 2 * VERIFY_EVERY_MS : 0;
      });
    }
    return nowMs < leader.verifiedUntilMs ? leader : undefined;
  }

  /** Records the leader that a successful response names. */
  learn(request: OutgoingRequest, from: Destination, headers: ResponseHeaders): void {
    if (!this.settings.followLeader || !suitsLeader(request)) return;
    const ns = namespaceOf(request);
    const url = headers.get('x-agentstate-leader') ?? '';
    const instance = headers.get('x-agentstate-leader-instance');
    const isDowngrade = from.url.startsWith('https:') && !url.startsWith('https:');
    if (instance === null || isDowngrade || !ORIGIN.test(url)) {
      if (this.byNamespace.get(ns) !== from) this.byNamespace.delete(ns);
      return;
    }
    const hint = `${url} ${instance} ${from.region}`;
    const leader = this.byHint.get(hint) ?? {
      url,
      instance,
      region: from.region,
      isAnyRegion: this.isListed(url),
      routes: new WorkingRoutes(),
      ...UNVERIFIED,
    };
    setBounded(this.byHint, hint, leader);
    setBounded(this.byNamespace, ns, leader);
  }

  /** Stops using a leader if the error may be caused by its address, and returns whether it has. */
  dropAfter(leader: Leader, error: unknown): boolean {
    const isOfGateway = error instanceof UnknownRouteError && error.code === '';
    if (error instanceof ApiError && !ROUTE_FAILURES.has(error.status) && !isOfGateway) return false;
    leader.verifiedUntilMs = 0;
    leader.verifyAtMs = Date.now() + VERIFY_EVERY_MS;
    return true;
  }

  /** Requires a new verification of each address. A frozen node has one for each shard, and each would cost a timeout. */
  verifyAgain(): void {
    for (const leader of this.byHint.values()) {
      if (leader.verifiedUntilMs > 0) leader.verifiedUntilMs = leader.verifyAtMs = 0;
    }
  }

  /** Whether the user has allowed the client to send any request to this address. */
  private isListed(url: string): boolean {
    const { region, endpoints } = this.settings;
    return region === undefined && endpoints.some((endpoint) => endpoint.url === url);
  }

  private async isReached({ url, instance, region, isAnyRegion }: Leader): Promise<boolean> {
    const response = await this.probes.send(url, '/health', LEADER_TIMEOUT_MS);
    return (
      response?.bytes !== undefined &&
      response.headers.get('x-agentstate-instance') === instance &&
      (isAnyRegion || response.headers.get('x-agentstate-region') === region)
    );
  }
}

const UNVERIFIED = {
  ordinaryPathsUntilMs: 0,
  writes: 0,
  verifyAtMs: 0,
  verifiedUntilMs: 0,
};

/** Only writes that the server deduplicates go to a leader, because each may be sent again to an endpoint. */
const suitsLeader = ({ headers, prefersLeader }: OutgoingRequest): boolean =>
  prefersLeader === true || 'idempotency-key' in headers || 'producer-id' in headers;

const namespaceOf = ({ path }: OutgoingRequest): string => path.split('/', 3)[2] ?? '';

function setBounded(map: Map<string, Leader>, key: string, leader: Leader): void {
  if (map.size >= MAX_ENTRIES) map.clear();
  map.set(key, leader);
}
