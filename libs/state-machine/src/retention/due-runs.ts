// The rows of an expire command that concern runs: their alarms, and the repairs that earlier commits have left.
import { decodeUtf8 } from '#codec';
import { type ChangeBatch, RUN_IDS } from '#contracts';
import { readNamespaceName } from '../rows/namespaces';
import { takeOwedRepair } from '../rows/repair-rows';
import { restoreTimers } from '../runs/invariant';
import { continueRepair } from '../runs/repair';
import { type CommitContext, RunsCommit } from '../runs/runs-commit';
import { Threads } from '../runs/threads';
import { ExpiryKind } from '../store/format';
import { type ExpiryKey, expiryKey } from '../store/keys';
import type { Steps } from '../store/steps';

/** Returns one commit for each namespace. The rows that exceed the budget stay due. */
export function* serveDueRuns(
  due: readonly ExpiryKey[],
  context: CommitContext,
): Steps<readonly ChangeBatch[]> {
  const { state } = context;
  const { budget, rows } = state;
  const byNamespace = new Map<number, ExpiryKey[]>();
  for (const row of due) byNamespace.set(row.ns, [...(byNamespace.get(row.ns) ?? []), row]);
  budget.renew();
  const changes: ChangeBatch[] = [];
  for (const [ns, own] of byNamespace) {
    const threads = new Threads(new RunsCommit(context, readNamespaceName(rows, ns), undefined));
    for (const row of own) {
      if (state.takePause()) yield;
      if (budget.isSpent) {
        state.leaveDue(row);
      } else if (row.kind === ExpiryKind.repair) {
        yield* continueRepair(threads, takeOwedRepair(rows, ns, row.id));
      } else {
        rows.delete(expiryKey(row.expiresAtMs, row.kind, ns, row.id));
        restoreTimers(threads, decodeUtf8(row.id).slice(RUN_IDS.run.length));
      }
    }
    changes.push(...(yield* threads.commit.finish()));
  }
  return changes;
}
