// A timer of the handler can overtake a step unnoticed, if only plain work follows it. A replay returns that step at once,
// so the race has another winner. That looks like a deploy: a new effect comes before the stored ones. To distinguish the
// two, the replay starts over, and the step takes as long as it did.
import { type Journal, placeOf } from '../journal.js';
import type { StepDuration } from '../../protocol/routes.js';

/** Limits the delay that a deploy causes. */
const LONGEST_PACE_MS = 60_000;

export class Pacing {
  /** By name: the durations of the steps that a timer may have overtaken, and of those that a replay repeats. */
  private readonly durations = new Map<string, number>();
  private readonly paces = new Map<string, number>();
  /** The last of those steps that this replay has called. */
  private suspect: string | undefined;
  /** The handler's last stored step, until this replay calls it. */
  private unreachedStep: string | undefined;
  /** The last new result, until the handler makes a call, and from then on if that call was no reaction to it. */
  private returned: StepDuration | undefined;
  private unheeded: StepDuration | undefined;

  constructor(private readonly journal: Journal) {}

  begin(): void {
    const steps = [...this.journal.results.values()].filter(
      ({ kind, replay, discarded }) => !kind && !discarded && !replay?.inner,
    );
    this.unreachedStep = steps.sort((a, b) => (a.order ?? 0) - (b.order ?? 0)).at(-1)?.name;
    for (const { replay } of this.journal.results.values())
      if (replay?.follows) this.durations.set(replay.follows.name, replay.follows.ms);
    for (const note of this.journal.notes) if (note.type === 'pace') this.paces.set(note.name, note.ms);
  }

  addResult(step: StepDuration): void {
    this.returned = step;
  }

  addCall(isReaction: boolean): void {
    if (!isReaction) this.unheeded = this.returned ?? this.unheeded;
    this.returned = undefined;
  }

  /** Returns the step that the next result must name. */
  takeUnheeded(): StepDuration | undefined {
    const { unheeded } = this;
    this.unheeded = undefined;
    return unheeded;
  }

  /** The handler calls a step. Returns its delay in milliseconds. */
  reach(name: string): number {
    if (name === this.unreachedStep) this.unreachedStep = undefined;
    if (this.durations.has(name)) this.suspect = name;
    return this.paces.get(name) ?? 0;
  }

  /** The function of this step is about to be called. Returns whether the replay must start over instead. */
  mustStartOver(name: string): boolean {
    const { journal, suspect } = this;
    if (suspect === undefined || this.unreachedStep === undefined) return false;
    if (journal.orderNotes.some(({ call }) => call === placeOf('once', name))) return false;
    // If the delay has not changed the path, a deploy has.
    const ms = this.paces.get(suspect) ? 0 : Math.min(this.durations.get(suspect) ?? 0, LONGEST_PACE_MS);
    journal.addNote({ type: 'pace', name: suspect, ms });
    if (ms === 0) this.suspect = undefined;
    return ms > 0;
  }
}
