import type { CommandOutcome } from '#contracts';
import type { Proposal } from '../group/proposals';
import type { Replica } from '../group/replica';
import type { Clock } from '../ports';

/** The time for one command of background work. No client waits for it, so it can outlast an election. */
export const STEP_TIMEOUT_MS = 10_000;

export function submitStep(
  clock: Pick<Clock, 'monotonicMs'>,
  { proposals }: Pick<Replica, 'proposals'>,
  step: Omit<Proposal, 'deadlineMs'>,
): Promise<CommandOutcome> {
  return proposals.submit({ ...step, deadlineMs: clock.monotonicMs() + STEP_TIMEOUT_MS });
}
