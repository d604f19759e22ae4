// Proposes the commands of a rewind, as a node and the leader do.
import type { CommandOutcome, RewindCommand, RewindReport, RewindStepCommand } from '#contracts';
import { readRewind } from '#state-machine';
import type { MeteredGroup } from './metered-group';

export function rewindCommand(ns: string, atSeq: number | undefined, key = `to ${atSeq}`): RewindCommand {
  return { kind: 'rewind', ns, atSeq, idempotency: { key, fingerprint: 'rewind' } };
}

/** Returns `undefined` if the namespace has no rewind in progress. */
export function stepRewind(
  group: MeteredGroup,
  ns: string,
  verdict: RewindStepCommand['verdict'] = 'fits',
): CommandOutcome | undefined {
  const report = readRewind(group.store, ns)?.report;
  return report && group.apply({ kind: 'rewindStep', ns, undoSeq: report.undoSeq, verdict }).outcome;
}

/** Calls `afterStep` after each step. */
export function rewind(group: MeteredGroup, ns: string, atSeq: number, afterStep?: () => void): RewindReport {
  const command = rewindCommand(ns, atSeq, `at ${group.commitSeq}`);
  group.succeed(command);
  while (stepRewind(group, ns)?.kind === 'done') afterStep?.();
  const [result] = group.succeed(command);
  if (result?.kind !== 'rewound') throw new Error('the rewind has no result');
  return result.report;
}
