// The effects and children of earlier attempts that this one has not called yet. While a required one is left, the handler
// may be on another path than before, so nothing new starts.
import type { CallEvent, Note, StepEvent } from './messages.js';

export class StoredSteps {
  private readonly required = new Map<string, StepEvent>();
  private readonly optional = new Map<string, StepEvent>();

  add(step: StepEvent): void {
    (step.isRequired ? this.required : this.optional).set(step.place, step);
  }

  reach(place: string): void {
    this.required.delete(place);
    this.optional.delete(place);
  }

  /** The handler has left out a step. It may continue, unless that has changed its path. */
  excuse(place: string): void {
    if (!this.optional.delete(place) && this.required.has(place)) return;
    for (const step of this.optional.values()) this.required.set(step.place, step);
    this.optional.clear();
  }

  /** Returns a step for which the start of a call must wait. */
  requiredBefore({ isNew, task, lane }: CallEvent): Note | undefined {
    if (!isNew) return undefined;
    for (const step of this.required.values())
      if (step.task === undefined || step.task === task)
        return { type: 'call', lane, call: step.place, required: { ms: step.calledMs ?? 0 } };
    return undefined;
  }
}
