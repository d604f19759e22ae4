import { StateError } from '#contracts';
import { patternOf } from '../group/prefix-map';
import type { Directory } from './directory';
import { isGivenUp } from './groups-in-use';

type Documents = Pick<Directory, 'groups' | 'namespaces' | 'patterns' | 'groupOf'>;

/** Returns the command that makes a namespace or a pattern of a given-up group usable again. */
export function reopenCommand(name: string): string {
  return `agentstate namespaces reopen '${name}'`;
}

/** Throws if the group of a namespace was given up. Only an operator can end that, so the error names the command. */
export function refuseLostName(ns: string, directory: Documents): void {
  const group = directory.groupOf(ns);
  if (!isGivenUp(group, directory)) return;
  const pattern = directory.namespaces.has(ns) ? undefined : directory.patterns.homePatternOf(ns);
  const name = pattern === undefined ? ns : patternOf(pattern.prefix);
  throw new StateError(
    'no_leader',
    `The namespace is unavailable, because its group ${group} was given up in a restore or with a lost node. An operator can make it usable again, without its data: ${reopenCommand(name)}`,
    { given_up_group: group },
  );
}
