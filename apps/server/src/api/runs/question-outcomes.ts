import { parseExactJson, stringifyExactJson } from '#contracts';
import type { StoredRun } from '#state-machine';
import type { NumberedEvent } from './event-position';

const QUESTION = /^\{\s*"type"\s*:\s*"waiting"/;

/**
 * Adds `outcome` to the events of the questions that accept no more answers, so that a reloaded page doesn't offer them.
 * An event of its own would shift the offsets that workers count, and readers of 0.3 would mistake it for the end.
 */
export function withOutcomes(events: readonly NumberedEvent[], run: StoredRun): readonly NumberedEvent[] {
  return events.map((event) => {
    if (!QUESTION.test(event.json)) return event;
    const fields = parseExactJson(event.json) as { readonly data?: { readonly id?: unknown } | null };
    const id = fields.data?.id;
    const outcome = typeof id === 'string' ? outcomeOf(run, id) : undefined;
    if (outcome === undefined) return event;
    return { id: event.id, json: stringifyExactJson({ ...fields, data: { ...fields.data, outcome } }) };
  });
}

/** A question that the handler has only dropped has none, because it can be opened again without another event. */
function outcomeOf(run: StoredRun, question: string): 'answered' | 'unanswered' | undefined {
  if (run.answers.some(({ id }) => id === question)) return 'answered';
  const hasTimedOut = run.unanswered.some((one) => one.id === question && one.timed_out);
  return hasTimedOut || run.isFinished ? 'unanswered' : undefined;
}
