// A rewind keeps the runs, so that a resent id doesn't run again. It ends the unfinished ones: their data is about to change.
import { decodeUtf8, encodeUtf8 } from '#codec';
import { type ChangeBatch, RUN_IDS, WAKE_TAGS } from '#contracts';
import { ChangeRow } from '../rows/change-row';
import { HeadRow, readLabels } from '../rows/head-row';
import { dropFailure } from '../runs/failures';
import { RunsCommit } from '../runs/runs-commit';
import { isUnfinished } from '../runs/stored-run';
import { endTenancy } from '../runs/tenancy';
import { Threads } from '../runs/threads';
import { changeKey, headKey, prefixRange } from '../store/keys';
import { inPages } from '../store/pages';
import type { Steps } from '../store/steps';
import type { RewindContext } from './context';

const REASON = 'its namespace was rewound';
const RUN_PREFIX = encodeUtf8(RUN_IDS.run);

/** Stops the next unfinished runs, in id order. Begins the phase `objects` after the last one. */
export function* stopRuns(context: RewindContext): Steps<readonly ChangeBatch[]> {
  const { state, ns, rewind } = context;
  const threads = new Threads(new RunsCommit(context, ns.name, rewind.provenance));
  const prefix = headKey(ns.number, RUN_PREFIX, 0, RUN_PREFIX.length);
  const range = { ...prefixRange(prefix), gte: nextRunKey(context) ?? prefix };
  rewind.next = undefined;
  endTenancy(state, ns.number);
  for (const [key, row] of inPages(state.rows, range)) {
    if (state.takePause()) yield;
    const { commitSeq: seq, operation, labels } = new HeadRow(row);
    if (state.budget.isSpent) {
      rewind.next = { seq, operation };
      break;
    }
    state.spend(row.length);
    const { status, kept, thread = '', [WAKE_TAGS.takenBy]: taker } = readLabels(labels).tags;
    if (taker !== undefined && seq > rewind.report.atSeq)
      withdrawMessage(threads, decodeUtf8(key, prefix.length), taker);
    // A successor would depend on the same data.
    if (kept !== undefined) dropFailure(threads.commit, thread);
    const run = isUnfinished(status) && threads.run(decodeUtf8(key, prefix.length));
    if (!run || run.isFinished) continue;
    // This scan reaches the children too. Their parent would stop them without the reason, and wait for their workers.
    threads.terminate(run.children.length > 0 ? run.with({ children: [] }) : run, REASON);
    rewind.report.stoppedRuns += 1;
  }
  if (rewind.next === undefined) rewind.phase = 'objects';
  return yield* threads.commit.finish();
}

/** Steering gives the messages of a run that has not succeeded to the next run, unless they have this error. */
function withdrawMessage(threads: Threads, id: string, taker: string): void {
  if (threads.tagsOf(taker)?.['status'] === 'done') return;
  const message = threads.run(id);
  if (message && message.text('error') !== REASON) threads.save(message.with({ error: REASON }));
}

function nextRunKey({ state, ns, rewind: { next } }: RewindContext): Uint8Array | undefined {
  const row = next && state.rows.get(changeKey(ns.number, next.seq, next.operation));
  const id = row && new ChangeRow(row).id;
  return id && headKey(ns.number, id, 0, id.length);
}
