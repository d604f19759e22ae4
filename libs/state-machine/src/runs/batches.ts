// A batch that writes objects and sends runs. A send changes streams at once, so everything is checked before the first one.
import { encodeCommand, viewCommand, type WriteView } from '#codec';
import { type Applied, LIMITS, type SendRun, type SendWithWrites } from '#contracts';
import { applyWrite, checkFence, triggerOfFence } from '../objects/apply-write';
import { rejected } from '../rows/rejection';
import type { Steps } from '../store/steps';
import { createSent, interrupt, openMessagesOf, withoutNewRun } from './callers';
import type { CommitContext } from './runs-commit';
import { StoredRun } from './stored-run';
import type { Threads } from './threads';

/** Returns the ids of the runs, or a rejection. The operations become the first ones of the commit. */
export function* sendWithWrites(
  threads: Threads,
  action: SendWithWrites,
  { ns, context }: { readonly ns: string; readonly context: CommitContext },
): Steps<readonly string[] | Applied> {
  const { commit } = threads;
  const { state, tsMs } = commit;
  const refusal = checkFence(state, action, commit.ns, tsMs) ?? (yield* refusalOfWrite(ns, action, context));
  if (refusal) return refusal;
  const sends = newSends(threads, action.sends);
  if ('outcome' in sends) return sends;
  commit.beginWith(action.operations, triggerOfFence(state, action, commit.ns, tsMs));
  for (const send of sends) {
    // Each call stops at least one run, and their number was checked.
    while (!interrupt(threads, send));
    createSent(threads, send);
  }
  return action.sends.map(({ id }) => id);
}

function* refusalOfWrite(
  ns: string,
  { operations }: SendWithWrites,
  context: CommitContext,
): Steps<Applied | undefined> {
  if (operations.length === 0) return undefined;
  const write = {
    kind: 'write',
    ns,
    operations,
    budgetBytes: LIMITS.writeBytes,
    withCreatedAt: true,
  } as const;
  const view = viewCommand(encodeCommand(write, context.tsMs)) as WriteView;
  const checked = yield* applyWrite(view, { isDryRun: true, ...context });
  return checked.outcome.kind === 'rejected' ? checked : undefined;
}

/** Returns the sends whose runs don't exist yet, or the first rejection. */
function newSends(threads: Threads, sends: readonly SendRun[]): readonly SendRun[] | Applied {
  const accepted: SendRun[] = [];
  let interrupted = 0;
  for (const send of sends) {
    const { thread } = send;
    const added = accepted.filter((earlier) => earlier.thread === thread && !earlier.delayMs).length;
    const settled = withoutNewRun(threads, send, added);
    if (settled instanceof StoredRun) continue;
    if (settled) return settled;
    accepted.push(send);
    if (send.ifBusy === 'interrupt')
      interrupted += threads.queue(thread).ids.length - openMessagesOf(threads, thread).length;
  }
  if (interrupted <= LIMITS.batchInterruptedRuns) return accepted;
  return rejected(
    'thread_busy',
    `a batch can interrupt ${LIMITS.batchInterruptedRuns} runs; stop them first, or send the run on its own`,
  );
}
