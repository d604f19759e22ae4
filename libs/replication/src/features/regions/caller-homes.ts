import type { NodeStatus } from '../../protocol/node-status';

/** A region becomes a namespace's home when it has sent this share of the requests in so many checks in a row. */
const MAJORITY = 2 / 3;
const STEADY_CHECKS = 3;
/** Its lead must also be this many standard deviations above an even split, which few requests often miss by chance. */
const DEVIATIONS = 4;
/** A namespace without requests loses its home after this many checks. */
const IDLE_CHECKS = 120;
const TRACKED_NAMESPACES = 4_096;

/** The consecutive checks in which one region sent most requests. Checks without any request don't count. */
interface Streak {
  readonly region: string;
  readonly checks: number;
  readonly requests: number;
  readonly total: number;
}

interface Usage {
  streak?: Streak | undefined;
  home?: { readonly region: string; readonly reason: string } | undefined;
  /** Consecutive checks with requests, but none from the home. */
  absentChecks: number;
  lastCheck: number;
}

export interface CallerHome {
  readonly ns: string;
  readonly region: string;
  readonly reason: string;
}

/** Derives the home regions of namespaces from the requests that the nodes report. A home stays under mixed traffic. */
export class CallerHomes {
  private readonly usages = new Map<string, Usage>();
  private checks = 0;

  /** Adds the reports of one check. */
  add(statuses: readonly Pick<NodeStatus, 'region' | 'callers'>[]): void {
    this.checks += 1;
    const counts = new Map<string, Map<string, number>>();
    for (const { region, callers = [] } of statuses)
      for (const [ns, requests] of callers) {
        const byRegion = counts.get(ns) ?? new Map<string, number>();
        counts.set(ns, byRegion.set(region, requests + (byRegion.get(region) ?? 0)));
      }
    for (const [ns, byRegion] of counts) {
      const usage = this.usages.get(ns) ?? { absentChecks: 0, lastCheck: 0 };
      usage.lastCheck = this.checks;
      update(usage, byRegion);
      // Keeps the map in the order of use.
      this.usages.delete(ns);
      this.usages.set(ns, usage);
    }
    for (const [ns, { lastCheck }] of this.usages) {
      if (this.usages.size <= TRACKED_NAMESPACES && lastCheck + IDLE_CHECKS > this.checks) break;
      this.usages.delete(ns);
    }
  }

  /** Most recently used first. */
  get decided(): readonly CallerHome[] {
    return [...this.usages].flatMap(([ns, { home }]) => (home ? [{ ns, ...home }] : [])).reverse();
  }

  /** Namespaces without a home whose latest requests came mostly from one region. */
  get likely(): readonly Omit<CallerHome, 'reason'>[] {
    return [...this.usages].flatMap(([ns, { home, streak }]) =>
      !home && streak ? [{ ns, region: streak.region }] : [],
    );
  }

  clear(): void {
    this.usages.clear();
  }
}

function update(usage: Usage, byRegion: ReadonlyMap<string, number>): void {
  usage.absentChecks = usage.home && !byRegion.has(usage.home.region) ? usage.absentChecks + 1 : 0;
  if (usage.absentChecks >= STEADY_CHECKS) usage.home = undefined;
  usage.streak = extended(usage.streak, byRegion);
  if (usage.streak === undefined || usage.streak.region === usage.home?.region) return;
  const { region, checks, requests, total } = usage.streak;
  if (checks < STEADY_CHECKS || requests - (total - requests) < DEVIATIONS * Math.sqrt(total)) return;
  usage.home = { region, reason: `${requests} of ${total} requests arrived in ${region}` };
  usage.absentChecks = 0;
}

function extended(streak: Streak | undefined, byRegion: ReadonlyMap<string, number>): Streak | undefined {
  const total = [...byRegion.values()].reduce((sum, count) => sum + count, 0);
  const [region, requests = 0] = [...byRegion].find(([, count]) => count >= total * MAJORITY) ?? [];
  if (region === undefined) return undefined;
  const before = streak?.region === region ? streak : { checks: 0, requests: 0, total: 0 };
  return {
    region,
    checks: before.checks + 1,
    requests: before.requests + requests,
    total: before.total + total,
  };
}
