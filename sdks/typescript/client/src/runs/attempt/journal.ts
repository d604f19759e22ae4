// The results and notes of a run's earlier attempts, how far this attempt has replayed them, and its own notes.
import type { Reports } from '../protocol/outbox.js';
import type { CallKind, Note } from '../replay/messages.js';
import type { ClaimedRun, ReplayHints, RunJson, StoredNote, StoredResult } from '../protocol/routes.js';
import type { Effect } from './scopes.js';

/** Names a result or a wait. Names have no line breaks. */
export const placeOf = (kind: CallKind | 'error' | 'messages', name: string, call?: string): string =>
  call === undefined ? `${kind} ${name}` : `${kind} ${name}\n${call}`;

export const placeOfResult = ({ kind, name, call }: StoredResult): string =>
  placeOf(kind ?? 'once', name, call);

/** The places of the open waits of a run. */
export const placesOfWaits = (run: RunJson): Set<string> =>
  new Set(
    run.waits_for.flatMap(({ type, name }) => {
      const kind = type === 'message' ? 'sleep' : type;
      return kind === 'question' || kind === 'sleep' || kind === 'child' ? placeOf(kind, name ?? '') : [];
    }),
  );

const NOTES_NAME = 'agentstate.notes';
/** So many notes with the longest names fit into a request. */
const NOTES_PER_RESULT = 128;

export class Journal {
  readonly results = new Map<string, StoredResult>();
  /** The places inside functions of `once` that were not called again. */
  readonly skipped = new Set<string>();
  private readonly unreached = new Set<string>();
  private readonly unreachedWaits: Set<string>;
  /** The stored notes, by the number of their result. */
  private readonly pages: (readonly StoredNote[])[] = [];
  private loadedPages = 0;
  private readonly unsavedNotes: StoredNote[] = [];
  private readonly unsavedErrors = new Map<string, StoredResult>();
  private saving: Promise<unknown> = Promise.resolve();
  private latest = { order: -1, place: '' };
  private hasNews = false;
  private hasReportedProgress: boolean;

  constructor(
    claimed: ClaimedRun,
    private readonly reports: Reports,
    private readonly onReach: (place: string) => void,
    private readonly onProgress: () => void,
  ) {
    this.unreachedWaits = placesOfWaits(claimed.run);
    // The first attempt has no failure to forgive.
    this.hasReportedProgress = claimed.run.attempts === 1 && !claimed.suspect;
    for (const { id } of claimed.run.answers) this.unreached.add(placeOf('question', id));
  }

  get isReplaying(): boolean {
    return this.unreached.size > 0;
  }

  /** An earlier attempt has got further, and this one has done nothing new. */
  get isBehind(): boolean {
    return !this.hasNews && (this.isReplaying || this.unreachedWaits.size > 0);
  }

  get notes(): readonly StoredNote[] {
    return this.pages.flat();
  }

  notesOf<Type extends StoredNote['type']>(type: Type): readonly (StoredNote & { readonly type: Type })[] {
    return this.notes.filter((note): note is StoredNote & { readonly type: Type } => note.type === type);
  }

  get orderNotes(): readonly Note[] {
    return this.notes.filter((note) => 'call' in note);
  }

  /** The stored effects, children and takes that the handler has not called. */
  get unreachedEffects(): readonly string[] {
    return [...this.unreached].flatMap((place) => {
      const result = this.results.get(place);
      const isEmptyTake = result?.kind === 'messages' && (result.value as readonly unknown[]).length === 0;
      return result && result.kind !== 'sleep' && !isEmptyTake ? result.name : [];
    });
  }

  /** Returns the lane of each call at a place whose outcome an earlier attempt has noted. */
  earlierOutcomes(place: string): readonly string[] {
    const lanes = new Map<string, string>();
    for (const note of this.pages.slice(0, this.loadedPages).flat()) {
      if (!('call' in note) || note.call.split('\n')[0] !== place) continue;
      if (note.type === 'outcome') lanes.set(`${note.lane}\n${note.call}`, note.lane);
      else if (note.type === 'revoke') lanes.delete(`${note.lane}\n${note.call}`);
    }
    return [...lanes.values()];
  }

  load(result: StoredResult): void {
    if (result.replay?.notes) {
      this.pages[Number(result.call?.split('.')[1])] = result.replay.notes;
      this.loadedPages = this.pages.length;
      return;
    }
    const place = placeOfResult(result);
    this.results.set(place, result);
    if (result.kind === 'error' || result.discarded) return;
    this.unreached.add(place);
    if ((result.order ?? 0) >= this.latest.order) this.latest = { order: result.order ?? 0, place };
  }

  reach(place: string, effects: readonly Effect[]): void {
    this.unreached.delete(place);
    this.unreachedWaits.delete(place);
    for (const { nested } of effects) nested.add(place);
    this.onReach(place);
    this.checkProgress();
  }

  addNote(note: StoredNote): void {
    this.unsavedNotes.push(note);
  }

  /** Without a value, the error no longer counts. */
  setError(error: StoredResult): void {
    const place = placeOf('error', error.name, error.call);
    if ('value' in error || this.results.has(place)) this.unsavedErrors.set(place, error);
    else this.unsavedErrors.delete(place);
  }

  /** Replaces a record of the worker. It has the form of an error without a value, which older workers ignore. */
  setRecord(name: string, call: 'tries' | 'causes' | 'spans', replay: ReplayHints): void {
    this.unsavedErrors.set(placeOf('error', name, call), { name, call, replay });
  }

  /** Stores the errors and notes so far. Nothing that depends on them may leave the worker earlier. */
  save(): Promise<unknown> {
    const results = [...this.unsavedErrors.values()];
    for (const [place, error] of this.unsavedErrors) this.results.set(place, { ...error, kind: 'error' });
    this.unsavedErrors.clear();
    while (this.unsavedNotes.length > 0) {
      const notes = this.unsavedNotes.splice(0, NOTES_PER_RESULT);
      results.push({ name: NOTES_NAME, call: `notes.${this.pages.length}`, replay: { notes } });
      this.pages.push(notes);
    }
    if (results.length === 0) return this.saving;
    this.saving = Promise.all([this.saving, ...results.map((result) => this.reports.result(result))]);
    return this.saving;
  }

  /** The attempt has stored a result, or begun a wait. */
  noteNews(): void {
    this.hasNews = true;
    this.checkProgress();
  }

  progress(): void {
    if (this.hasReportedProgress) return;
    this.hasReportedProgress = true;
    this.reports.progress();
    this.onProgress();
  }

  /** A handler that names its steps differently in each attempt doesn't progress, or it would be retried indefinitely. */
  private checkProgress(): void {
    if (this.hasNews && !this.unreached.has(this.latest.place)) this.progress();
  }
}
