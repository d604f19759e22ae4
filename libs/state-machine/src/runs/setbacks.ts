// The failed children and timed-out questions of a run that its handler has not continued from. They may be the cause of a
// failure, so a successor repeats them. The others are part of the handler's path, and stay as they are.
import type { OnceResult } from '#contracts';
import type { Setback, StoredRun } from './stored-run';

/** The member of a worker's `replay` that is read here; see "Notes" in sdks/runs/FORMAT.md. */
interface Replay {
  readonly notes?: unknown;
}

interface Note {
  readonly type?: unknown;
  readonly call?: unknown;
  readonly required?: { readonly after?: unknown } | null;
}

export function withSetbacks(run: StoredRun, added: readonly Setback[]): StoredRun {
  return run.hasStayRules && added.length > 0 ? run.with({ setbacks: [...run.setbacks, ...added] }) : run;
}

/**
 * Returns a run without the setbacks that a report has continued from. A worker with notes records which outcomes came before
 * a call. For any other worker, each new effect or wait follows from all of them. But with a listener, a result proves
 * nothing: its function may have begun before the setback.
 */
export function afterWork(run: StoredRun, results: readonly OnceResult[], hasNewWait: boolean): StoredRun {
  const { setbacks } = run;
  if (setbacks.length === 0) return run;
  const notes: Note[] = [];
  let hasContinued = hasNewWait;
  for (const { call, valueJson, replayJson = 'null' } of results) {
    const replay = Object(JSON.parse(replayJson)) as Replay;
    const isMark = call === undefined && valueJson === undefined;
    const isResult = valueJson !== undefined && run.listener === undefined;
    if (Array.isArray(replay.notes)) for (const note of replay.notes) notes.push(Object(note) as Note);
    else if (isMark || isResult) hasContinued = true;
  }
  if (notes.length > 0) return run.with({ setbacks: afterNotes(setbacks, notes) });
  const rest = hasContinued ? setbacks.filter(({ state }) => state !== undefined) : setbacks;
  return rest.length === setbacks.length ? run : run.with({ setbacks: rest });
}

function afterNotes(setbacks: readonly Setback[], notes: readonly Note[]): readonly Setback[] {
  const deliveries = new Map<string, number>();
  let lastFollower = -Infinity;
  for (const [at, { type, call, required }] of notes.entries()) {
    if (type === 'call' && required?.after !== undefined) lastFollower = at;
    if (type !== 'outcome' || typeof call !== 'string') continue;
    // The note of a repeated question has the id of an earlier one.
    const [name = ''] = call.startsWith('question ') ? ['question'] : call.split('\n');
    if (!deliveries.has(name)) deliveries.set(name, at);
  }
  return setbacks.flatMap((setback): Setback[] => {
    const name = setback.type === 'child' ? `child ${setback.id}` : 'question';
    const at = setback.state === 'delivered' ? -1 : deliveries.get(name);
    if (at === undefined) return [{ ...setback, state: 'undelivered' }];
    return at < lastFollower ? [] : [{ ...setback, state: 'delivered' }];
  });
}
