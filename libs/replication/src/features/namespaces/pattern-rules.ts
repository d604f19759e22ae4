import { StateError } from '#contracts';
import type { Directory } from '../../cluster/directory';
import { type NamespaceSettings, NO_SETTINGS } from '../../cluster/documents';
import { isWithin, namedRegions } from '../../cluster/effective-settings';
import type { Patterns } from '../../cluster/patterns';
import { isPattern, patternOf, prefixOf } from '../../group/prefix-map';

/** Returns the settings that a namespace or a pattern gets from the patterns that enclose it. */
export function enclosingSettings(name: string, patterns: Patterns): NamespaceSettings | undefined {
  return isPattern(name) ? patterns.settingsAbove(prefixOf(name)) : patterns.settingsOf(name);
}

/** Throws `conflict` if the settings name a region outside an enclosing pin, or exclude one that is named below them. */
export function refuseConflictingPins(name: string, settings: NamespaceSettings, directory: Directory): void {
  const pin = enclosingSettings(name, directory.patterns)?.regions;
  if (pin !== undefined && !isWithin(namedRegions(settings), pin)) {
    const detail = `A pattern pins ${name} to ${pin.join(', ')}. Choose among these regions, or change the pattern first.`;
    throw new StateError('conflict', detail, { allowed_regions: pin });
  }
  if (!isPattern(name) || settings.regions === undefined) return;
  const prefix = prefixOf(name);
  const outside = [
    ...directory.patterns.below(prefix).map((inner) => ({ ...inner, ns: patternOf(inner.prefix) })),
    ...directory.documentsUnder(prefix),
  ].find((inner) => !isWithin(namedRegions(inner.settings), settings.regions));
  if (outside === undefined) return;
  throw new StateError(
    'conflict',
    `The settings of ${outside.ns} name a region outside ${settings.regions.join(', ')}. Change them first, or add their regions to ${name}.`,
  );
}

/** Throws `conflict` if the deletion of a pattern would let data reach further regions. */
export function refuseLiftingPin(prefix: string, patterns: Patterns): void {
  const remaining = patterns.settingsAbove(prefix)?.regions;
  if (isWithin(remaining, patterns.get(prefix)?.settings.regions)) return;
  throw new StateError(
    'conflict',
    `Without ${patternOf(prefix)}, the data and the history of its namespaces move to ${remaining?.join(', ') ?? 'all regions'}. Repeat the request with ?confirm=true to allow that.`,
  );
}

/**
 * Returns those settings for the target of a fork that its patterns don't provide, so that it follows their later changes.
 * Returns `undefined` if there are none.
 */
export function beyondPatterns(
  wanted: NamespaceSettings,
  ofPatterns: NamespaceSettings | undefined,
): NamespaceSettings | undefined {
  if (ofPatterns === undefined) return wanted;
  const { regions, replicas, readReplicas } = isWithin(namedRegions(wanted), ofPatterns.regions)
    ? wanted
    : ofPatterns;
  const allowed = { ...wanted, regions, replicas, readReplicas, inheritedFrom: undefined };
  const differing = Object.entries(allowed).filter(([key, value]) =>
    [ofPatterns, NO_SETTINGS].every((given) => !isSameValue(value, given[key as keyof NamespaceSettings])),
  );
  return differing.length === 0 ? undefined : { ...NO_SETTINGS, ...Object.fromEntries(differing) };
}

function isSameValue(left: unknown, right: unknown): boolean {
  const textOf = (value: unknown): string =>
    JSON.stringify(value instanceof Object ? Object.entries(value).sort() : value);
  return textOf(left) === textOf(right);
}
