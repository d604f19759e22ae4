import { changesRuns, type Command, META_GROUP, RUNS_LEVEL } from '#contracts';
import { hasRunIndex, mayMatchRuns, NEWEST_RULES, readRules, Rules } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { unlessRejected } from '../../errors';
import { ruleOf } from '../../group/command-rules';
import type { Replica } from '../../group/replica';
import { submitStep } from '../../jobs/steps';
import { ledReplicas } from '../../jobs/subjects';
import { RULES_LEVEL, RUN_ERRORS_LEVEL } from '../../protocol/levels';

/**
 * Begins the newest rules that all nodes support in a group's log, before the first command that they apply to. A group
 * with data doesn't wait for such a command, because pools and lists need its index of runs.
 */
export function rulesPart(context: NodeContext): NodePart {
  const { directory, driver, jobs, clock } = context;
  const begun = new WeakMap<Replica, number>();
  jobs.add({
    name: 'rules',
    ...ledReplicas(driver),
    isDue: (replica) => (begun.get(replica) ?? Rules.none) < rulesAt(directory.commandLevel),
    work: async (_, replica) => {
      const rules = readRules(replica.reader);
      const version = rulesAt(directory.commandLevel);
      const hasData = rules >= Rules.budget || !hasRunIndex(replica.reader);
      if (replica.group === META_GROUP || rules >= version) begun.set(replica, version);
      else if (hasData)
        unlessRejected(await submitStep(clock, replica, { command: { kind: 'rules', version } }));
    },
  });
  return {
    stage: (replica) => {
      let hasNewest = replica.group === META_GROUP;
      let beginning: Promise<unknown> | undefined;
      return {
        admit: (proposal, next) => {
          if (hasNewest) return undefined;
          const rules = readRules(replica.reader);
          hasNewest = rules === NEWEST_RULES;
          const command = beginningFor(proposal.command, rules, directory.commandLevel);
          if (!command) return undefined;
          const { deadlineMs, subject } = proposal;
          const begin = (): Promise<unknown> => next({ command, deadlineMs, subject });
          // A command of runs belongs to one namespace, so only that namespace may depend on its outcome.
          if (command.kind === 'runs') return begin().then(() => next(proposal));
          beginning ??= begin().finally(() => (beginning = undefined));
          return beginning.then(() => next(proposal));
        },
      };
    },
  };
}

/** Returns the newest rules that the command `rules` can begin at a command level. */
function rulesAt(level: number): number {
  if (level >= RUN_ERRORS_LEVEL) return Rules.runErrors;
  return level >= RULES_LEVEL ? Rules.budget : Rules.none;
}

/** Returns the command that must precede another one, if there is any. */
function beginningFor(command: Command, rules: number, level: number): Command | undefined {
  const { needs } = ruleOf(command);
  if (needs !== 'ownership' && needs !== 'servedRows') return undefined;
  if (level >= RULES_LEVEL)
    return rules < rulesAt(level) ? { kind: 'rules', version: rulesAt(level) } : undefined;
  // Nodes of 0.3 begin the rules of runs with the first command of runs; see docs/adr/0205-runs.md.
  if (level < RUNS_LEVEL || rules >= Rules.runs || !('ns' in command) || !concernsRuns(command))
    return undefined;
  return { kind: 'runs', ns: command.ns, action: { type: 'align', ids: [] } };
}

function concernsRuns(command: Command): boolean {
  if (command.kind !== 'erasure') return changesRuns(command);
  return command.filter.runsOf !== undefined || mayMatchRuns(command.filter);
}
