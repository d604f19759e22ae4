import { changesRuns, type Command, RUNS_LEVEL } from '#contracts';
import { hasRunRules, mayMatchRuns } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';

/** Turns on the rules of runs in a group before the first direct write that needs them; see docs/adr/0205-runs.md. */
export function runsPart({ directory }: NodeContext): NodePart {
  return {
    stage: (replica) => ({
      admit: (proposal, next) => {
        const { command, deadlineMs, subject } = proposal;
        if (!('ns' in command) || !needsRules(command)) return undefined;
        if (directory.commandLevel < RUNS_LEVEL || hasRunRules(replica.reader)) return undefined;
        const begin = { kind: 'runs', ns: command.ns, action: { type: 'align', ids: [] } } as const;
        return next({ command: begin, deadlineMs, subject }).then(() => next(proposal));
      },
    }),
  };
}

function needsRules(command: Command): boolean {
  if (command.kind !== 'erasure') return changesRuns(command);
  return command.filter.runsOf !== undefined || mayMatchRuns(command.filter);
}
