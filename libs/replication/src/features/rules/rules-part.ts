import { changesRuns, type Command, META_GROUP, RUNS_LEVEL } from '#contracts';
import { hasRunIndex, mayMatchRuns, readRules, Rules } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { unlessRejected } from '../../errors';
import { ruleOf } from '../../group/command-rules';
import type { Replica } from '../../group/replica';
import { submitStep } from '../../jobs/steps';
import { ledReplicas } from '../../jobs/subjects';
import { RULES_LEVEL } from '../../protocol/levels';

/**
 * Begins the newest rules that all nodes support in a group's log, before the first command that they apply to. A group
 * with data doesn't wait for such a command, because pools and lists need its index of runs.
 */
export function rulesPart(context: NodeContext): NodePart {
  const { directory, driver, jobs, clock } = context;
  const begun = new WeakSet<Replica>();
  jobs.add({
    name: 'rules',
    ...ledReplicas(driver),
    isDue: (replica) => !begun.has(replica) && directory.commandLevel >= RULES_LEVEL,
    work: async (_, replica) => {
      if (replica.group === META_GROUP || readRules(replica.reader) === Rules.budget) begun.add(replica);
      else if (!hasRunIndex(replica.reader))
        unlessRejected(
          await submitStep(clock, replica, { command: { kind: 'rules', version: Rules.budget } }),
        );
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
          hasNewest = rules === Rules.budget;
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

/** Returns the command that must precede another one, if there is any. */
function beginningFor(command: Command, rules: number, level: number): Command | undefined {
  const { needs } = ruleOf(command);
  if (needs !== 'ownership' && needs !== 'servedRows') return undefined;
  if (level >= RULES_LEVEL)
    return rules < Rules.budget ? { kind: 'rules', version: Rules.budget } : undefined;
  // Nodes of 0.3 begin the rules of runs with the first command of runs; see docs/adr/0205-runs.md.
  if (level < RUNS_LEVEL || rules >= Rules.runs || !('ns' in command) || !concernsRuns(command))
    return undefined;
  return { kind: 'runs', ns: command.ns, action: { type: 'align', ids: [] } };
}

function concernsRuns(command: Command): boolean {
  if (command.kind !== 'erasure') return changesRuns(command);
  return command.filter.runsOf !== undefined || mayMatchRuns(command.filter);
}
