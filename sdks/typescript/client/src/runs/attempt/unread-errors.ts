// The errors of calls that the handler doesn't read, because it awaits neither the call nor the branch around it. Each goes
// to the worker's `onError` once.
import { reportIfUnhandled } from '../fallbacks/unhandled-rejections.js';
import { causesOf, isInterruption } from '../stored-errors.js';
import { textOf } from '../../work.js';
import type { AttemptParts } from './parts.js';

/** `await` calls the method `then` only on a subclass. */
class CallPromise<Result> extends Promise<Result> {
  isRead = false;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /** Handles the rejection, without reading it. */
  silence(): void {
    void super.then(undefined, () => undefined);
  }

  override then<Value = Result, Fallback = never>(
    onValue?: ((value: Result) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Fallback | PromiseLike<Fallback>) | null,
  ): Promise<Value | Fallback> {
    this.isRead = true;
    return super.then(onValue, onError);
  }
}

export class UnreadErrors {
  /** The calls that have failed before the handler has awaited them. It may still do so. */
  private readonly failed = new Map<
    CallPromise<unknown>,
    { readonly place: string; readonly error: unknown }
  >();
  /** The places of the calls by their errors. */
  private readonly places = new Map<unknown, string>();
  /** The new errors of functions that their calls have not thrown yet, with their places. */
  private readonly undelivered = new Map<unknown, string>();
  private reportedPlaces: Set<string> | undefined;

  constructor(private readonly parts: AttemptParts) {}

  /** A function has thrown. The report of an earlier error at its place doesn't cover this one. */
  add(place: string, error: unknown): void {
    this.undelivered.set(error, place);
    if (this.reported.delete(place)) this.parts.journal.addNote({ type: 'unread', place, renewed: true });
  }

  /** Returns the promise that the handler gets for a call. */
  watch<Result>(place: string, call: Promise<Result>): Promise<Result> {
    return this.watched(call, (error) => {
      this.undelivered.delete(error);
      this.places.set(error, place);
      return place;
    });
  }

  /** The same for `hold` and `race`, which pass on the errors of the calls inside them. */
  watchAround<Result>(block: Promise<Result>): Promise<Result> {
    return this.watched(block, (error) => this.places.get(error) ?? 'a block');
  }

  /** Reports the error of a branch that nothing awaits. */
  readonly report = (error: unknown): void => {
    const { journal, report } = this.parts;
    if (isInterruption(error)) return;
    const [place] = causesOf(error).flatMap((cause) => this.places.get(cause) ?? []);
    if (place !== undefined) {
      if (this.reported.has(place)) return;
      this.reported.add(place);
      journal.addNote({ type: 'unread', place });
    }
    report('a branch that the handler does not await has failed; start it with spawn', error);
  };

  /** The attempt is closed. Unless it `isFinal`, the handler may read these errors in a replay. */
  reportAll(isFinal: boolean): void {
    for (const [promise, { place, error }] of this.failed) {
      if (promise.isRead) continue;
      if (isFinal) this.report(error);
      else this.parts.warn(`the handler has not read the error of ${place} so far: ${textOf(error)}`);
    }
    for (const [error, place] of isFinal ? this.undelivered : [])
      if (!isInterruption(error)) this.parts.report(`${place} has failed while its attempt ended`, error);
  }

  private watched<Result>(call: Promise<Result>, placeOf: (error: unknown) => string): Promise<Result> {
    const promise: CallPromise<Result> = new CallPromise((resolve, reject) => {
      call.then(resolve, (error: Error) => {
        if (!isInterruption(error)) {
          const place = placeOf(error);
          reportIfUnhandled(error, this.report);
          if (!promise.isRead) this.failed.set(promise, { place, error });
        }
        promise.silence();
        reject(error);
      });
    });
    return promise;
  }

  private get reported(): Set<string> {
    if (this.reportedPlaces) return this.reportedPlaces;
    const lastNotes = new Map(this.parts.journal.notesOf('unread').map((note) => [note.place, note]));
    this.reportedPlaces = new Set([...lastNotes].flatMap(([place, { renewed }]) => (renewed ? [] : place)));
    return this.reportedPlaces;
  }
}
