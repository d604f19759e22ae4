import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import { Counter, Registry, collectDefaultMetrics, Gauge } from 'prom-client';
import { programVersion } from '../config';
import { BoundedLabels } from './bounded-labels';
import { EngineMetrics } from './engine-metrics';
import { OpMetrics } from './op-metrics';

/** Number of namespaces with their own label value. */
const NAMESPACE_LABELS_MAX = 100;

/** All metrics of `/metrics`. Each server has its own registry, so that two servers in one process do not mix. */
export class ServerMetrics {
  readonly registry = new Registry();
  readonly ops = new OpMetrics(this.registry);
  readonly engine = new EngineMetrics(this.registry);
  private readonly namespaces = new BoundedLabels(NAMESPACE_LABELS_MAX);
  private readonly stopLag: () => void;
  private readonly rateLimits = new Counter({
    name: 'rate_limit_exceeded_total',
    help: 'Requests rejected by a rate limit',
    labelNames: ['ns'],
    registers: [this.registry],
    collect: () => this.dropForeignNamespaces(),
  });
  private readonly regionRefusals = new Counter({
    name: 'region_refused_total',
    help: "Requests rejected because of this node's region, by operation and reason (token or pin)",
    labelNames: ['op', 'reason'],
    registers: [this.registry],
  });
  private readonly connectionsRefused = new Counter({
    name: 'http_connections_refused_total',
    help: 'Connections closed before a request, by reason: server limit, address limit or TLS failure',
    labelNames: ['reason'],
    registers: [this.registry],
  });
  private readonly issuersUp = new Gauge({
    name: 'oidc_issuer_up',
    help: 'Whether the last fetch of the keys of an identity provider succeeded',
    labelNames: ['issuer'],
    aggregator: 'min',
    registers: [this.registry],
  });
  private isLabelAllowed: (ns: string) => boolean = () => true;
  private readonly tokenCounts = new Map<string, Map<string, number>>();

  constructor(memoryLimitBytes: number) {
    new Gauge({
      name: 'agentstate_build_info',
      help: 'Always 1; the label is the version of AgentState that the node runs',
      labelNames: ['version'],
      // The default would add up the shards of a node.
      aggregator: 'first',
      registers: [this.registry],
    }).set({ version: programVersion() }, 1);
    new Gauge({
      name: 'memory_limit_bytes',
      help: 'Memory that the process may use: the limit of its container, or all memory of the machine',
      registers: [this.registry],
    }).set(memoryLimitBytes);
    const counts = this.tokenCounts;
    new Counter({
      name: 'auth_tokens_total',
      help: 'Verified tokens by signing key and result',
      labelNames: ['kid', 'result'],
      registers: [this.registry],
      collect(): void {
        this.reset();
        for (const [kid, results] of counts) {
          for (const [result, count] of results) this.inc({ kid, result }, count);
        }
      },
    });
    for (const reason of ['server', 'address', 'tls']) this.connectionsRefused.inc({ reason }, 0);
    collectDefaultMetrics({ register: this.registry });
    this.stopLag = measureEventLoopLag(this.registry);
  }

  /** `keyId` is one of the configured keys or issuers, or `unknown`. */
  tokenUsed(keyId: string, result: string): void {
    let results = this.tokenCounts.get(keyId);
    if (!results) {
      results = new Map<string, number>();
      this.tokenCounts.set(keyId, results);
    }
    results.set(result, (results.get(result) ?? 0) + 1);
  }

  issuerFetched(issuer: string, isUp: boolean): void {
    this.issuersUp.set({ issuer }, Number(isUp));
  }

  connectionRefused(reason: string): void {
    this.connectionsRefused.inc({ reason });
  }

  rateLimited(ns: string): void {
    this.rateLimits.inc({ ns: this.namespaces.of(ns) });
  }

  /** Counts a rejection by a token's regions or by a region pin. The namespace is not recorded. */
  refusedByRegion(operation: string, reason: 'token' | 'pin'): void {
    this.regionRefusals.inc({ op: operation, reason });
  }

  /**
   * Sets which namespaces may be labels on this node. Checked on each scrape, because a namespace can be pinned to
   * other regions at any time.
   */
  restrictLabels(isAllowed: (ns: string) => boolean): void {
    this.isLabelAllowed = isAllowed;
  }

  render(): Promise<string> {
    return this.registry.metrics();
  }

  stop(): void {
    this.stopLag();
    this.registry.clear();
  }

  private dropForeignNamespaces(): void {
    for (const ns of this.namespaces.retain(this.isLabelAllowed)) this.rateLimits.remove({ ns });
  }
}

/**
 * Sampling interval; it is subtracted from the reported delay. prom-client samples at the same interval and starts in the same
 * turn, so both share their wake-ups, which are much of an idle node's CPU time.
 */
const RESOLUTION_MS = 10;
const NANOSECONDS_PER_SECOND = 1e9;

/**
 * Measures `event_loop_lag_seconds`, the longest delay of the event loop since the last scrape. Returns a function
 * that stops it.
 */
function measureEventLoopLag(registry: Registry): () => void {
  const delays: IntervalHistogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  delays.enable();
  new Gauge({
    name: 'event_loop_lag_seconds',
    help: 'Longest delay of the event loop since the last scrape',
    registers: [registry],
    collect(): void {
      this.set(Math.max(0, delays.max / NANOSECONDS_PER_SECOND - RESOLUTION_MS / 1_000));
      delays.reset();
    },
  });
  return () => delays.disable();
}
