import type { GroupId } from '#contracts';
import type { Ownership } from '#state-machine';
import { hashOf } from './default-group';
import { patternOf, PrefixMap } from './prefix-map';

/**
 * States for which names below a prefix a group is the home. It is stored as an ownership row: `t/eu/*` is `released`
 * in a group that is the home of none, and `t/eu/*1/3` is `owned` in the second of three homes.
 */
export interface HomeRule {
  readonly generation: number;
  /** The group's index among the homes, and their number. */
  readonly slot: { readonly index: number; readonly count: number } | undefined;
}

/** Returns the name and the state of the row that gives a group its part of a prefix with these homes. */
export function homeRuleRow(
  prefix: string,
  group: GroupId,
  homes: readonly GroupId[],
): { readonly ns: string; readonly state: 'owned' | 'released' } {
  const index = homes.indexOf(group);
  if (index < 0) return { ns: patternOf(prefix), state: 'released' };
  return { ns: `${patternOf(prefix)}${index}/${homes.length}`, state: 'owned' };
}

export const isHomeRuleRow = (name: string): boolean => name.includes('*');

/** Returns the namespace or the pattern that an ownership row concerns. */
export const subjectOfRow = (name: string): string => name.replace(/\*.+/, '*');

/** Of the rows of one prefix, the highest generation counts. So a late command never undoes a newer one. */
export function homeRulesOf(ownerships: Iterable<readonly [string, Ownership]>): PrefixMap<HomeRule> {
  const rules = new PrefixMap<HomeRule>();
  for (const [name, { generation, state }] of ownerships) {
    if (!isHomeRuleRow(name)) continue;
    const [prefix = '', slot = ''] = name.split('*');
    if (generation < (rules.get(prefix)?.generation ?? 0)) continue;
    const [index = 0, count = 1] = slot.split('/').map(Number);
    rules.set(prefix, { generation, slot: state === 'owned' ? { index, count } : undefined });
  }
  return rules;
}

export function isHomeBy({ slot }: HomeRule, ns: string): boolean {
  return slot !== undefined && hashOf(ns) % slot.count === slot.index;
}

export function homeAmong(homes: readonly GroupId[], ns: string): GroupId {
  return homes[hashOf(ns) % homes.length] as GroupId;
}
