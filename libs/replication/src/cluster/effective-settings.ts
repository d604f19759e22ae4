import type { NamespaceSettings } from './documents';

/**
 * Completes the settings of a namespace or a pattern with those of the enclosing patterns. The result lists every
 * setting, so that a new one needs a rule.
 */
export function effectiveSettings(
  own: NamespaceSettings,
  enclosing: NamespaceSettings | undefined,
): NamespaceSettings {
  if (enclosing === undefined) return own;
  const regions = own.regions ?? enclosing.regions;
  // A narrower pin may exclude regions that other settings of a pattern name.
  const isAllowed = (region: string | undefined): boolean =>
    region !== undefined && isWithin([region], regions);
  const { readReplicas } = Object.keys(own.readReplicas).length > 0 ? own : enclosing;
  return {
    regions,
    replicas: own.replicas ?? enclosing.replicas,
    readReplicas: Object.fromEntries(Object.entries(readReplicas).filter(([region]) => isAllowed(region))),
    homeRegion: [own.homeRegion, enclosing.homeRegion].find(isAllowed),
    maxQps: own.maxQps ?? enclosing.maxQps,
    maxBytes: own.maxBytes ?? enclosing.maxBytes,
    quota: own.quota === undefined ? enclosing.quota : { ...enclosing.quota, ...own.quota },
    audit: own.audit ?? enclosing.audit,
    retention: {
      seconds: own.retention.seconds ?? enclosing.retention.seconds,
      commits: own.retention.commits ?? enclosing.retention.commits,
    },
    historyBytes: own.historyBytes ?? enclosing.historyBytes,
    indexes: own.indexes.length > 0 ? own.indexes : enclosing.indexes,
    search: own.search ?? enclosing.search,
    reads: own.explicitDefaults?.includes('reads') ? undefined : (own.reads ?? enclosing.reads),
    runs: own.explicitDefaults?.includes('runs') ? undefined : (own.runs ?? enclosing.runs),
    maxRunning: own.maxRunning ?? enclosing.maxRunning,
    explicitDefaults: undefined,
    inheritedFrom: own.inheritedFrom,
  } satisfies Record<keyof NamespaceSettings, unknown>;
}

/** Whether a pin allows all of these regions. On both sides, `undefined` stands for every region. */
export function isWithin(
  regions: readonly string[] | undefined,
  pin: readonly string[] | undefined,
): boolean {
  return pin === undefined || regions?.every((region) => pin.includes(region)) === true;
}

/** Returns the regions in all settings that name some. */
export function namedRegions({
  regions = [],
  readReplicas,
  homeRegion,
}: NamespaceSettings): readonly string[] {
  return [...regions, ...Object.keys(readReplicas), ...(homeRegion === undefined ? [] : [homeRegion])];
}
