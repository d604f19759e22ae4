// The commands that create, change, delete and fire triggers; see docs/adr/0285-messages-and-triggers.md.
import {
  type Applied,
  LIMITS,
  type OperationResult,
  type PutTrigger,
  RUN_IDS,
  type RunsCommand,
  stringifyExactJson,
  type TriggerAction,
  type TriggerDefinition,
} from '#contracts';
import { rejected } from '../rows/rejection';
import { type CommitContext, RunsCommit } from '../runs/runs-commit';
import { Threads } from '../runs/threads';
import type { Steps } from '../store/steps';
import { fire, spreadMs } from './firings';
import { isRecentRuns } from './rate';
import { countTriggers } from './read-triggers';
import { NOT_THROTTLED, type Progress, saveTrigger, StoredTrigger, triggerIn } from './stored-trigger';

export const missingTrigger = (id: string): string => `trigger ${JSON.stringify(id)} does not exist`;

export function* applyTriggers(
  { ns, provenance }: RunsCommand,
  action: TriggerAction,
  context: CommitContext,
): Steps<Applied> {
  const commit = new RunsCommit(context, ns, provenance);
  const refusal = perform(commit, action);
  if (refusal) return refusal;
  const changes = yield* commit.finish();
  const results = resultsOf(commit, action);
  return { outcome: { kind: 'done', commitSeq: context.state.counters.commitSeq, results }, changes };
}

/** Returns a rejection, if there is one. */
function perform(commit: RunsCommit, action: TriggerAction): Applied | undefined {
  if (action.type === 'put_trigger') return put(commit, action);
  if (action.type === 'fire') fire(new Threads(commit), action);
  else if (commit.has(RUN_IDS.trigger + action.id)) commit.delete(RUN_IDS.trigger + action.id);
  else return rejected('not_found', missingTrigger(action.id));
  return undefined;
}

function resultsOf(commit: RunsCommit, action: TriggerAction): readonly OperationResult[] {
  if (action.type === 'fire') return [];
  const head = commit.head(RUN_IDS.trigger + action.id);
  return [head ? { kind: 'object', json: commit.json(head) } : { kind: 'deleted' }];
}

function put(commit: RunsCommit, action: PutTrigger): Applied | undefined {
  const { id, definitionJson } = action;
  const stored = triggerIn(commit, id);
  const keepsPause = action.keepsPause ?? stored?.keepsPause ?? false;
  const isPaused = action.isPaused || keepsPause;
  const hasSameState = stored?.isPaused === isPaused && stored.keepsPause === keepsPause;
  if (hasSameState && stored.definitionJson === definitionJson) return undefined;
  // A client may have written the progress of a paused trigger.
  const active = stored?.isPaused === false ? stored : undefined;
  const trigger = new StoredTrigger({ id, definitionJson, isPaused, progress: historyOf(stored) });
  const refusal = isPaused || active?.kind === trigger.kind ? undefined : refusalByLimit(commit, trigger);
  if (refusal) return refusal;
  const keepsCursor = active !== undefined && causeOf(active.definition) === causeOf(trigger.definition);
  const progress = {
    ...(keepsCursor ? active.progress : firstCursor(commit, trigger, action)),
    ...NOT_THROTTLED,
    offset_ms: (trigger.kind === 'schedule' && spreadMs(commit, trigger)) || undefined,
  };
  saveTrigger(commit, trigger.with(isPaused ? { keep_paused: keepsPause || undefined } : progress));
  return undefined;
}

/** Returns the fields that outlast a pause. */
function historyOf(trigger: StoredTrigger | undefined): Progress {
  const { last_run: lastRun, gap_ms: gapMs, recent } = trigger?.progress ?? {};
  return {
    last_run: typeof lastRun === 'string' ? lastRun : undefined,
    gap_ms: Number.isSafeInteger(gapMs) ? gapMs : undefined,
    recent: isRecentRuns(recent) ? recent : undefined,
  };
}

function causeOf({
  cron,
  time_zone: zone = 'UTC',
  every_seconds: seconds,
  changes,
}: TriggerDefinition): string {
  return stringifyExactJson({ cron, zone, seconds, changes });
}

function firstCursor({ seq, tsMs }: RunsCommit, trigger: StoredTrigger, { nextMs }: PutTrigger): Progress {
  if (trigger.kind === 'filter') return { cursor: [seq + 1, 0] };
  return { due_ms: nextMs ?? tsMs + intervalMs(trigger.definition) };
}

export const intervalMs = ({ every_seconds: seconds = 0 }: TriggerDefinition): number =>
  Math.round(seconds * 1_000);

function refusalByLimit({ state, ns }: RunsCommit, { kind }: StoredTrigger): Applied | undefined {
  const limit = kind === 'filter' ? LIMITS.triggerFilters : LIMITS.triggerSchedules;
  if (countTriggers(state.rows, ns, kind) < limit) return undefined;
  const what = kind === 'filter' ? 'triggers with changes' : 'schedules';
  return rejected('conflict', `the namespace already has ${limit} active ${what}; delete or pause one`);
}
