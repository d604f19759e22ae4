import { type GroupId, META_GROUP } from '#contracts';
import { type Ownership, ownershipWrites, readOwnerships, type StateReader } from '#state-machine';
import { Directory } from '../cluster/directory';
import type { PatternDocument } from '../cluster/documents';
import { homeRuleRow, isHomeRuleRow } from '../group/home-rules';
import { NamespaceOwnership } from '../group/namespace-ownership';
import type { StateStore } from '../ports';

/**
 * Makes restored groups the homes that the restored patterns name. A lost group has no such rows, and the parts of a
 * snapshot can be from different steps of a change.
 */
export function alignHomes(stores: ReadonlyMap<GroupId, StateStore>, homeGroups: number): void {
  const directory = new Directory([], homeGroups);
  directory.refresh(stores.get(META_GROUP) as StateReader);
  for (const [group, store] of stores) {
    if (group === META_GROUP) continue;
    const rows = correctedRows(group, readOwnerships(store), directory);
    if (rows.size > 0) store.write(ownershipWrites(rows));
  }
}

function correctedRows(
  group: GroupId,
  stored: ReadonlyMap<string, Ownership>,
  directory: Directory,
): ReadonlyMap<string, Ownership | undefined> {
  const { patterns, namespaces, homeGroups } = directory;
  const rows = new Map<string, Ownership | undefined>();
  for (const name of stored.keys()) if (isHomeRuleRow(name)) rows.set(name, undefined);
  for (const pattern of patterns.values()) {
    const rule = ruleOf(pattern, group);
    if (rule !== undefined) rows.set(rule.ns, rule);
  }
  const before = new NamespaceOwnership(group, stored, homeGroups);
  for (const { ns, group: serving, generation } of namespaces.values()) {
    if (stored.has(ns) || patterns.homePatternOf(ns) === undefined) continue;
    const staysInOldHome = serving === group && (before.isHomeOf(ns) || before.hasReleased(ns));
    if (staysInOldHome) rows.set(ns, { generation, state: 'owned' });
    else if (serving !== group && directory.homeOf(ns) === group)
      rows.set(ns, { generation, state: 'released' });
  }
  return rows;
}

function ruleOf(
  { prefix, homes, generation, change }: PatternDocument,
  group: GroupId,
): (Ownership & { readonly ns: string }) | undefined {
  const closing = change?.closing ?? [];
  if (closing.length === 0) return homes && { generation, ...homeRuleRow(prefix, group, homes) };
  if (!closing.includes(group)) return { generation: generation - 1, ...homeRuleRow(prefix, group, []) };
  return homes && { generation: generation - 2, ...homeRuleRow(prefix, group, homes) };
}
