import { isDeepStrictEqual } from 'node:util';
import { parseExactJson, stringifyExactJson } from '#contracts';
import type { StoredRun } from '#state-machine';
import type { NumberedEvent } from './event-position';

type Outcome = 'answered' | 'unanswered';

interface Asked {
  readonly id?: unknown;
  readonly data?: unknown;
}

const QUESTION = /^\{\s*"type"\s*:\s*"waiting"/;

/**
 * Adds `outcome` to the events of the questions that accept no more answers, so that a reloaded page doesn't offer them.
 * An event of its own would shift the offsets that workers count, and readers of 0.3 would mistake it for the end.
 */
export function withOutcomes(events: readonly NumberedEvent[], run: StoredRun): readonly NumberedEvent[] {
  let outcomes: ReadonlyMap<string, Outcome> | undefined;
  return events.map((event) => {
    if (!QUESTION.test(event.json)) return event;
    const fields = parseExactJson(event.json) as { readonly data?: Asked | null };
    const id = fields.data?.id;
    if (typeof id !== 'string') return event;
    outcomes ??= outcomesOf(run);
    const isReplaced = hasOtherData(run, id, fields.data?.data);
    const outcome = isReplaced
      ? 'unanswered'
      : (outcomes.get(id) ?? (run.isFinished ? 'unanswered' : undefined));
    if (outcome === undefined) return event;
    return { id: event.id, json: stringifyExactJson({ ...fields, data: { ...fields.data, outcome } }) };
  });
}

/** After a retry from a step, a successor can ask a question again, with the same id and other data. */
function hasOtherData(run: StoredRun, id: string, shown: unknown = null): boolean {
  if (run.name('continues') === undefined) return false;
  const question = [...run.questions, ...run.answers].find((one) => one.id === id);
  return question !== undefined && !isDeepStrictEqual(question.data ?? null, shown);
}

/** A question that the handler has only dropped has none, because it can be opened again without another event. */
function outcomesOf(run: StoredRun): ReadonlyMap<string, Outcome> {
  const outcomes = new Map<string, Outcome>();
  for (const { id, timed_out: hasTimedOut, discarded } of run.unanswered)
    if (hasTimedOut || discarded) outcomes.set(id, 'unanswered');
  for (const { id } of run.answers) outcomes.set(id, 'answered');
  return outcomes;
}
