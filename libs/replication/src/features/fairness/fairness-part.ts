import type { ClientCommand, CommandOutcome } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { ruleOf } from '../../group/command-rules';
import type { HeavyCaller } from '../../protocol/node-status';

const REPORT_MS = 10_000;

/** Passes the commands of clients through the admission control, and reports the heaviest callers. Background work paces itself. */
export function fairnessPart(
  { admission, clock, directory }: NodeContext,
  observer: { overloaded?(callers: readonly HeavyCaller[]): void },
): NodePart {
  const { heavyCallers } = admission;
  let reported = { atMs: -Infinity, refusals: 0 };
  return {
    stage: (replica) => ({
      admit: (proposal, next) => {
        const { command, subject, deadlineMs } = proposal;
        if (ruleOf(command).sender !== 'client' && command.kind !== 'claim') return undefined;
        const { group, reader: state } = replica;
        const commit = (): Promise<CommandOutcome> => next(proposal);
        return admission.admit({
          command: command as ClientCommand,
          subject,
          deadlineMs,
          group,
          state,
          commit,
        });
      },
    }),
    leaderChanged: (group) => admission.forget(group),
    replicaGone: (group) => admission.forget(group),
    tick: () => {
      const atMs = clock.monotonicMs();
      if (heavyCallers.refusals === reported.refusals || atMs - reported.atMs < REPORT_MS) return;
      reported = { atMs, refusals: heavyCallers.refusals };
      observer.overloaded?.(heavyCallers.report());
    },
    status: () => {
      // A status reaches every region, and a subject may name a person.
      const isPinned = (ns: string): boolean => directory.settingsOf(ns)?.regions !== undefined;
      const callers = heavyCallers
        .report()
        .map((one) => (isPinned(one.ns) ? { ...one, subject: undefined } : one));
      return callers.length === 0 ? {} : { heavyCallers: callers };
    },
  };
}
