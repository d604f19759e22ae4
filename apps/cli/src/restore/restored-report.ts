import { META_GROUP } from '#contracts';
import type { LostGroup, RepeatedErasure, RequestedErasure } from '#replication';
import type { Restored } from './restore-build';

/** Returns the lines that describe a completed restore. `kept` is the folder of the old data. */
export function explainRestored(restored: Restored, kept: string): string {
  const { identity, groups, rolled, lost, missing, absent, erasures, skippedErasures } = restored;
  const data = groups.filter(({ group }) => group !== META_GROUP);
  return [
    ...rolled.map(
      ({ group, entries, commitSeq, timeMs }) =>
        `group ${group}: applied ${entries} log entries, up to position ${commitSeq} at ${new Date(timeMs).toISOString()}`,
    ),
    ...lost
      .filter(({ isEmpty }) => !isEmpty)
      .map((one) => explainLost(one, [...missing, ...absent].includes(one.group))),
    ...erasures.map(explainErasure),
    ...skippedErasures.map((request) => `${describe(request)} is not repeated, because of --keep-erased`),
    `restored node ${identity.name} as the only node of the new cluster ${identity.clusterId}`,
    ...data.map(({ group, commitSeq }) => `group ${group} continues at position ${commitSeq + 1}`),
    `the old data is in ${kept}`,
    '',
  ].join('\n');
}

/** The filter of an erasure can name a person, so it is never printed. */
function describe({ command: { kind, ns }, tsMs }: RequestedErasure): string {
  return `the ${kind === 'removal' ? 'removal of' : 'erasure in'} ${ns} at ${new Date(tsMs).toISOString()}`;
}

function explainErasure(erasure: RepeatedErasure): string {
  const { kind, ns } = erasure.command;
  if (erasure.result === 'refused')
    return `${describe(erasure)} had been refused because of its Idempotency-Key, and is not repeated`;
  if (kind === 'erasure')
    return `${describe(erasure)} ${erasure.result === 'repeated' ? 'was repeated' : 'concerns a group that was not restored'}`;
  return erasure.result === 'repeated'
    ? `the removal of ${ns} was requested after this moment, and continues`
    : `the removal of ${ns} can't continue; repeat it after the start: agentstate namespaces remove ${ns}`;
}

const EARLIER_MOMENT =
  '  to get its data, restore an earlier moment; for a backup, choose one from `agentstate backup list` and pass --at';

function explainLost(lost: LostGroup, isMissing: boolean): string {
  const { group, namespaces, patterns, isAllowed, isDefault, isGivenUp } = lost;
  const others = isDefault ? ['its namespaces without settings'] : [];
  const what = [...namespaces, ...patterns, ...others].join(', ');
  const after = isAllowed
    ? 'these namespaces are now empty'
    : 'these namespaces are unavailable, because they are pinned to other regions (`agentstate namespaces reopen` makes their names usable again)';
  const effect = what === '' ? 'it served no namespace' : `${after}: ${what}`;
  if (isGivenUp)
    return `group ${group} had been given up, for example by an earlier restore; ${effect}\n${EARLIER_MOMENT}`;
  const why = isMissing ? 'was unavailable and is missing' : 'had no replica on this node';
  return `group ${group} ${why}; ${effect}`;
}
