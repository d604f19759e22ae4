// The effects and children of earlier attempts. A worker with a `version` requires those that this version has stored: the
// code is the same, so a new call before them means that the handler has taken another path.
import type { ReplayHints, StoredResult } from '../../protocol/routes.js';
import { placeOf } from '../journal.js';
import type { AttemptParts } from '../parts.js';

const isStoredEffect = (result: StoredResult): boolean =>
  result.kind === 'error'
    ? 'value' in result && !result.replay?.tentative
    : !result.kind && !result.discarded;

export class EarlierSteps {
  /** The places of the stored effects, of the effects around those, and of the children that were sent. */
  private readonly started = new Set<string>();
  /** By the names of effects: the places of the steps that were stored inside them. */
  private readonly inner = new Map<string, string[]>();

  constructor(
    private readonly parts: AttemptParts,
    readonly version: string | undefined,
  ) {}

  begin(): void {
    const { claimed, journal } = this.parts;
    const results = [...journal.results.values()].sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
    for (const result of results) {
      const place = placeOf(result.kind === 'child' ? 'child' : 'once', result.name);
      if (result.kind === 'child') this.started.add(place);
      if (isStoredEffect(result)) this.add(place, result.replay);
    }
    for (const { type, name } of claimed.run.waits_for)
      if (type === 'child') this.started.add(placeOf(type, name ?? ''));
    for (const note of journal.notesOf('child')) this.add(placeOf('child', note.name), note);
  }

  isNew(place: string): boolean {
    return !this.started.has(place);
  }

  /** Returns the hints for a step that the handler calls now. A framework skips those behind its checkpoint. */
  hints(): ReplayHints {
    const { version } = this;
    const { driver } = this.parts;
    if (version === undefined) return {};
    const { task } = driver.position;
    if (driver.isResumed && task === undefined) return {};
    const within = driver.scopes.possibleEffects.map(({ name }) => name);
    return { version, called_ms: driver.elapsedMs, task, within: within.length > 0 ? within : undefined };
  }

  /** Another try of an effect begins. Like a replay, it must reach the steps that its earlier tries have stored. */
  requireAgain(nested: ReadonlySet<string>): void {
    const { journal } = this.parts;
    if (this.version === undefined) return;
    const children = new Map(journal.notesOf('child').map((note) => [placeOf('child', note.name), note]));
    for (const place of nested) {
      // An earlier try has made this call, so it is no other path, even if it has only failed.
      this.started.add(place);
      const result = journal.results.get(place);
      const hints = result && isStoredEffect(result) ? result.replay : children.get(place);
      if (hints) this.add(place, hints);
    }
  }

  /** The function of an effect is over, or is not called again. So the handler won't reach the steps inside it. */
  leave(name: string): void {
    for (const place of this.inner.get(name) ?? []) this.parts.driver.send({ type: 'skip', place });
    this.inner.delete(name);
  }

  private add(place: string, { version, called_ms: calledMs, task, within = [] }: ReplayHints = {}): void {
    this.started.add(place);
    for (const name of within) {
      this.started.add(placeOf('once', name));
      const places = this.inner.get(name) ?? [];
      this.inner.set(name, places);
      places.push(place);
    }
    const isRequired = version !== undefined && version === this.version;
    this.parts.driver.send({ type: 'step', place, isRequired, task, calledMs });
  }
}
