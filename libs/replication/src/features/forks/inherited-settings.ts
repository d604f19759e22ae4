import {
  type AuditLevel,
  NO_SETTINGS,
  type NamespaceSettings,
  type Quota,
  QUOTA_RESOURCES,
} from '../../cluster/documents';

/** The node's settings for namespaces without their own. */
export interface DefaultSettings {
  readonly defaultAudit?: AuditLevel;
  readonly defaultQuota?: Quota | undefined;
  readonly defaultReplicas: number;
  readonly historyRetentionBytes: number;
  readonly historyRetentionCommits: number;
  readonly historyRetentionMs: number;
}

/** From the loosest to the strictest. */
const AUDIT_LEVELS: readonly AuditLevel[] = ['none', 'writes', 'all'];

/**
 * Returns the settings that a fork takes from its origin. Any client can fork, so a setting is only taken if it is at
 * least as strict as the one that applies to the target. The result lists every setting, so that a new one needs a rule.
 */
export function inheritedSettings(
  origin: NamespaceSettings,
  target: NamespaceSettings = NO_SETTINGS,
  defaults: DefaultSettings,
): Record<keyof NamespaceSettings, unknown> & NamespaceSettings {
  const quota = QUOTA_RESOURCES.map(
    (one) => [one, lower(origin.quota?.[one], target.quota?.[one], defaults.defaultQuota?.[one])] as const,
  ).filter(([, limit]) => limit !== undefined);
  const audit = (level = defaults.defaultAudit ?? 'none'): number => AUDIT_LEVELS.indexOf(level);
  const replicas = (count = defaults.defaultReplicas): number => count;
  // The regions of a pin may have fewer nodes than the default needs, so its number of replicas comes with it.
  const takesPin = origin.regions !== undefined && target.regions === undefined;
  const takesReplicas = takesPin || replicas(origin.replicas) >= replicas(target.replicas);
  return {
    regions: target.regions ?? origin.regions,
    replicas: takesReplicas ? origin.replicas : target.replicas,
    readReplicas: origin.readReplicas,
    // The node's own limits on requests apply in addition to these two.
    maxQps: lower(origin.maxQps, target.maxQps),
    maxBytes: lower(origin.maxBytes, target.maxBytes),
    retention: {
      seconds: lower(origin.retention.seconds, target.retention.seconds, defaults.historyRetentionMs / 1_000),
      commits: lower(origin.retention.commits, target.retention.commits, defaults.historyRetentionCommits),
    },
    indexes: origin.indexes,
    quota: quota.length > 0 ? Object.fromEntries(quota) : undefined,
    audit: audit(origin.audit) >= audit(target.audit) ? origin.audit : target.audit,
    historyBytes: lower(origin.historyBytes, target.historyBytes, defaults.historyRetentionBytes),
    search: origin.search,
    // The leader of a fork follows the fork's own callers.
    homeRegion: undefined,
    // Only an operator may decide to rely on clocks.
    reads: undefined,
    runs: origin.runs ?? target.runs,
    maxRunning: lower(origin.maxRunning, target.maxRunning),
    explicitDefaults: undefined,
    inheritedFrom: origin.inheritedFrom,
  };
}

/** `undefined` stands for the default. */
function lower(
  origin: number | undefined,
  target: number | undefined,
  fallback = Infinity,
): number | undefined {
  return (origin ?? fallback) <= (target ?? fallback) ? origin : target;
}
