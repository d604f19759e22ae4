import {
  type Applied,
  type ClaimRuns,
  type OperationResult,
  RUN_IDS,
  type RunAction,
  type RunsCommand,
  type SendWithWrites,
  type TriggerAction,
} from '#contracts';
import { checkFence } from '../objects/apply-write';
import { rejected } from '../rows/rejection';
import { Rules } from '../rows/rules-row';
import type { Steps } from '../store/steps';
import { sendWithWrites } from './batches';
import { answer, discard, endAll, missingRun, retry, type RunOutcome, send } from './callers';
import { claim, EVENTS_ARE_LOST } from './claim';
import { alignEvents } from './events';
import { restoreForkedRun } from './invariant';
import { endPermit, grantPermit, isPermitted, noteClaim } from './permits';
import { reportAll, withdraw } from './report';
import { type CommitContext, RunsCommit } from './runs-commit';
import { StoredRun } from './stored-run';
import { tenancyOf } from './tenancy';
import { Threads } from './threads';
import { after } from './transitions';
import { ringAlarm } from './alarms';

/** The id of a run stands for its object, which exists only after the commit. */
type Result = OperationResult | string;

/** Applies a transition of runs. Their objects, queues, streams and leases change at one commit position. */
export function* applyRuns(
  { ns, provenance }: RunsCommand,
  action: Exclude<RunAction, TriggerAction>,
  context: CommitContext,
): Steps<Applied> {
  const { state } = context;
  state.beginRules(Rules.runs);
  const commit = new RunsCommit(context, ns, provenance);
  const threads = new Threads(commit);
  const done =
    action.type === 'batch'
      ? yield* sendWithWrites(threads, action, { ns, context })
      : perform(threads, action);
  if ('outcome' in done) return done;
  const changes = yield* commit.finish();
  const results = [...commit.firstResults, ...done].map((result): OperationResult => {
    if (typeof result !== 'string') return result;
    const head = commit.head(RUN_IDS.run + result);
    if (!head) throw new Error('a run is missing after its commit');
    return { kind: 'object', json: commit.json(head) };
  });
  return { outcome: { kind: 'done', commitSeq: state.counters.commitSeq, results }, changes };
}

function perform(
  threads: Threads,
  action: Exclude<RunAction, SendWithWrites | TriggerAction>,
): readonly Result[] | Applied {
  const { commit } = threads;
  switch (action.type) {
    case 'send':
      return checkFence(commit.state, action, commit.ns, commit.tsMs) ?? resultsOf(send(threads, action));
    case 'answer':
    case 'retry':
    case 'discard':
    case 'stop': {
      const run = threads.run(action.id);
      if (!run) return rejected('not_found', missingRun(action.id));
      if (action.type === 'retry') return resultsOf(retry(threads, run, action));
      if (action.type === 'discard') return resultsOf(discard(threads, run, action));
      return resultsOf(action.type === 'stop' ? threads.stop(run) : answer(threads, run, action));
    }
    case 'terminate': {
      let count = 0;
      const isComplete = endAll(threads, action.thread, (run) => {
        threads.terminate(run);
        count += 1;
      });
      return isComplete ? [{ kind: 'removed', count, hasMore: false }] : [];
    }
    case 'claim':
      return claimed(threads, action);
    case 'permit':
      return grantPermit(commit, action);
    case 'end_permit':
      return endPermit(threads, action.permit);
    case 'withdraw':
      withdraw(threads, action.id, action.token);
      return [];
    case 'report':
      return reportAll(threads, action).map((outcome) => ({ kind: 'call', outcome }));
    case 'align':
      return align(threads, action.ids);
  }
}

function claimed(threads: Threads, action: ClaimRuns): readonly Result[] | Applied {
  const { commit } = threads;
  if (!isPermitted(commit, action.permit))
    return rejected('fence_stale', "the permit in the worker's token has ended");
  const results = claim(threads, action).flatMap(({ id, lease }): Result[] => [id, { kind: 'lease', lease }]);
  if (results.length === 0) return results;
  if (action.permit !== undefined) noteClaim(commit, action.permit);
  return commit.hasErrorRules ? [...results, { kind: 'lease', lease: tenancyOf(commit) }] : results;
}

function resultsOf(outcome: RunOutcome): readonly Result[] | Applied {
  return outcome instanceof StoredRun ? [outcome.id] : (outcome ?? []);
}

function align(threads: Threads, ids: readonly string[]): readonly Result[] {
  const { commit } = threads;
  const results: Result[] = [];
  for (const id of ids) {
    if (commit.isSpent) break;
    const run = threads.run(id);
    const hasWorker =
      run?.status === 'running' ? threads.lease(run.thread) !== undefined : run && threads.isStaying(run);
    if (run?.isFinished === false && !hasWorker && !alignEvents(commit, run, { hasReaders: false }))
      threads.finish(after(run, 'give_up', { error: EVENTS_ARE_LOST }));
    if (!commit.hasBudget) ringAlarm(threads, id);
    else if (!restoreForkedRun(threads, id)) break;
    results.push({ kind: 'checked', commitSeq: commit.seq });
  }
  return results;
}
