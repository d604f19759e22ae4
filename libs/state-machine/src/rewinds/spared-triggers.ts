// A rewind fires no trigger, and neither do the changes that it has undone. Earlier changes that a throttled trigger has
// not reached still fire.
import { type ChangeBatch, LIMITS } from '#contracts';
import { RunsCommit } from '../runs/runs-commit';
import type { Steps } from '../store/steps';
import { activeTriggers } from '../triggers/read-triggers';
import { saveTrigger, triggerIn } from '../triggers/stored-trigger';
import type { RewindContext } from './context';

/** Must follow the last write of the rewind. */
export function* spareTriggers(context: RewindContext): Steps<readonly ChangeBatch[]> {
  const { state, ns, rewind } = context;
  const commit = new RunsCommit(context, ns.name, rewind.provenance);
  const first = rewind.report.atSeq + 1;
  const filters = { ns: ns.number, kind: 'filter' } as const;
  for (const { id } of activeTriggers(state.rows, filters, { limit: LIMITS.triggerFilters })) {
    const trigger = triggerIn(commit, id);
    if (!trigger) continue;
    const earlier = trigger.progress.rewound?.filter(([from]) => from < first) ?? [];
    saveTrigger(commit, trigger.with({ rewound: [...earlier, [first, commit.seq]] }));
  }
  return yield* commit.finish();
}
