// The events of a run. The output before its last wait stays valid, so a replay must not append that again.
import { parseJson, stringifyJson } from '../json.js';
import { placeOf } from './journal.js';
import { MissingOutput, offsetAfterMoves } from './missing-output.js';
import { isRefusedContent, type Message, type Reports } from './outbox.js';
import type { ClaimedRun, OffsetRange, StoredNote, StoredQuestion } from './routes.js';
import { type OutputEvent, type RunEvent, type RunQuestion, validOutput } from './run.js';
import type { Effect } from './scopes.js';

/** Equal values have the same text, whatever the order of their members and the notation of their numbers. */
export function canonicalJson(value: unknown): string {
  const sorted = (one: unknown): unknown => {
    if (typeof one !== 'object' || one === null) return one;
    if (Array.isArray(one)) return one.map(sorted);
    const members = Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1));
    return Object.fromEntries(members.map(([name, member]) => [name, sorted(member)]));
  };
  return stringifyJson(sorted(parseJson(stringifyJson(value))));
}

export function rangesOf({ output }: Effect): readonly OffsetRange[] {
  const ranges: [number, number][] = [];
  for (const { offset } of output) {
    const last = ranges.at(-1);
    if (last?.[1] === offset - 1) last[1] = offset;
    else ranges.push([offset, offset]);
  }
  return ranges;
}

export class Output {
  /** The events of all attempts, including those that are not committed yet. */
  readonly events: RunEvent[] = [];
  readonly missing = new MissingOutput();
  private stepOf: (() => string | undefined) | undefined;
  /** The output of earlier attempts that stays valid. */
  private kept: ReadonlySet<RunEvent> = new Set();
  /** The part of it that the handler has not repeated yet. By content, because parallel branches can change the order. */
  private readonly unrepeated = new Map<string, OutputEvent[]>();
  /**
   * Other output, until the handler reaches its last wait. If it has not repeated everything by then, this output stands
   * for the missing part, as the tokens of a model do. Otherwise, it is new.
   */
  private held: { readonly message: Message; readonly effects: readonly Effect[] }[] | undefined;
  private readonly lastPlaces = new Set<string>();
  /** A parallel branch may repeat the output after this offset at any time. */
  private parallelOffset = Infinity;
  /** Set until the `restart` is appended. Not before the handler acts, because it may call `resume`. */
  private restartOffset: number | undefined;

  constructor(private readonly reports: Reports) {}

  get isHolding(): boolean {
    return this.held !== undefined;
  }

  /** Call it when `events` has those of the earlier attempts. */
  begin({ run, unanswered, restart, last_wait: lastWait }: ClaimedRun, notes: readonly StoredNote[]): void {
    const { events, lastPlaces } = this;
    const questions: readonly StoredQuestion[] = [...run.answers, ...unanswered, ...run.questions];
    const early = new Set(questions.flatMap((question) => (question.early ? question.id : [])));
    const marks = events.filter((event) => event.type === 'waiting' && !early.has(event.data.id));
    const offset = Math.min(Math.max(marks.at(-1)?.offset ?? 0, lastWait?.offset ?? 0), events.length);
    if (lastWait?.place && lastWait.offset >= offset) lastPlaces.add(lastWait.place);
    for (let at = offset - 1, event = events[at]; event?.type === 'waiting'; event = events[--at])
      lastPlaces.add(placeOf('question', event.data.id));
    const keptOffset = offsetAfterMoves(events, offset);
    if (restart) this.restartOffset = keptOffset;
    this.parallelOffset = notes.find((note) => note.type === 'output')?.offset ?? Infinity;
    const kept = validOutput(events).filter((event) => event.offset <= keptOffset);
    this.kept = new Set(kept);
    for (const event of kept.reverse()) {
      const json = canonicalJson(event.data);
      const same = this.unrepeated.get(json) ?? [];
      this.unrepeated.set(json, same);
      same.push(event);
    }
    if (kept.length > 0) this.held = [];
  }

  restart(): void {
    const offset = this.restartOffset;
    this.restartOffset = undefined;
    if (offset !== undefined) void this.append({ type: 'restart', data: { offset } });
  }

  /** The handler emits while a call is open. Returns a note for later attempts, the first time. */
  beginParallel(): StoredNote | undefined {
    if (this.parallelOffset < Infinity) return undefined;
    this.parallelOffset = this.events.length;
    return { type: 'output', offset: this.parallelOffset };
  }

  /** Whether an earlier attempt has emitted this value. That event then counts as emitted. */
  isRepeated(data: unknown, effects: readonly Effect[]): boolean {
    if (this.unrepeated.size === 0) return false;
    const json = canonicalJson(data);
    const same = this.unrepeated.get(json);
    const event = same?.pop();
    if (!event) return false;
    for (const { output } of effects) output.push(event);
    if (same?.length === 0) this.unrepeated.delete(json);
    if (this.unrepeated.size === 0) this.stopHolding();
    return true;
  }

  /** Returns the commit of the event; `undefined` if it is held back or repeated. */
  emit(
    given: Omit<Message, 'type'>,
    effects: readonly Effect[],
    isAwaited: boolean,
  ): Promise<void> | undefined {
    const message = { type: 'output', data: given.data, step: given.step ?? this.stepOf?.() } as const;
    this.restart();
    if (this.held) {
      this.held.push({ message: parseJson(stringifyJson(message), true) as Message, effects });
      return undefined;
    }
    const wasMissing = this.takeMissing(message.data);
    if (wasMissing && !this.missing.isExpected) return undefined;
    const stored = this.append(message, effects, isAwaited);
    if (wasMissing) this.missing.repetitions.add(this.events.at(-1) as RunEvent);
    return stored;
  }

  /** The server appends this event itself. */
  addQuestion({ id, data }: RunQuestion): void {
    this.events.push({ type: 'waiting', data: { id, data }, offset: this.events.length + 1 });
  }

  /** Stands in for a function of `once` that is not called again. */
  repeat(ranges: readonly OffsetRange[], effects: readonly Effect[]): void {
    for (const event of ranges.flatMap(([first, last]) => this.events.slice(first - 1, last))) {
      if (event.type !== 'output' || this.isRepeated(event.data, effects)) continue;
      if (this.kept.has(event)) {
        this.takeMissing(event.data);
        for (const { output } of effects) output.push(event);
      } else {
        void this.emit({ data: event.data, step: this.stepOf?.() ?? event.step }, effects, false);
      }
    }
  }

  /** The handler has reached a wait. Returns whether that was its last one. */
  reach(place: string): boolean {
    if (!this.lastPlaces.has(place)) return false;
    const hasVaried = this.held !== undefined && this.held.length > 0;
    this.held = undefined;
    if (hasVaried) {
      this.missing.dismiss();
      this.passLastWait(place);
    }
    return true;
  }

  /** From here on, output that equals an earlier event is new, unless a parallel branch has emitted that. */
  passLastWait(place: string): void {
    if (this.held) return;
    if (this.lastPlaces.has(place)) this.missing.excludeCaller();
    for (const [json, events] of this.unrepeated) {
      const parallel = events.filter(({ offset }) => offset > this.parallelOffset);
      this.missing.add(json, events.length - parallel.length);
      if (parallel.length > 0) this.unrepeated.set(json, parallel);
      else this.unrepeated.delete(json);
    }
  }

  /** A new effect has ended, so the handler is on a new path, and the held output is new. */
  releaseHeld(): void {
    for (const { message, effects } of this.held?.splice(0) ?? []) void this.append(message, effects);
  }

  stopHolding(): void {
    this.releaseHeld();
    this.held = undefined;
  }

  async resume(kept: readonly OutputEvent[], stepOf: Output['stepOf']): Promise<void> {
    this.stepOf = stepOf ?? this.stepOf;
    this.held = undefined;
    this.unrepeated.clear();
    this.missing.dismiss();
    const offsets = new Set(kept.map(({ offset }) => offset));
    this.kept = new Set(this.events.filter(({ offset }) => offsets.has(offset)));
    if (this.keepOnly(kept)) await this.reports.flush();
  }

  /** Returns whether the value was missing. The last one proves that the others were repetitions, too. */
  private takeMissing(data: unknown): boolean {
    const { missing } = this;
    const wasMissing = missing.isExpected && missing.take(canonicalJson(data));
    const isComplete = missing.repetitions.size > 0 && !missing.isExpected;
    if (wasMissing && isComplete)
      this.keepOnly(validOutput(this.events).filter((event) => !missing.repetitions.has(event)));
    return wasMissing;
  }

  /** Voids all other output. Returns whether it has appended events. */
  private keepOnly(kept: readonly OutputEvent[]): boolean {
    const offsets = new Set(kept.map(({ offset }) => offset));
    const voided = validOutput(this.events).find(({ offset }) => !offsets.has(offset));
    if (!voided && this.restartOffset === undefined) return false;
    const offset = (this.restartOffset = voided ? voided.offset - 1 : this.events.length);
    this.restart();
    for (const { type, data, step } of kept.filter((event) => event.offset > offset))
      void this.append({ type, data, step });
    return true;
  }

  /** Each event stays the same object, so that handlers can keep those of `output` in a set. */
  private append(message: Message, effects: readonly Effect[] = [], isAwaited = false): Promise<void> {
    const json = stringifyJson(message);
    const stored = this.reports.event(json, isAwaited);
    const copy = typeof message.data === 'object' ? (this.reports.parse(json) as Message) : message;
    const event = { ...copy, offset: this.events.length + 1 } as RunEvent;
    const lists = [this.events, ...effects.map(({ output }) => output)];
    for (const list of lists) list.push(event);
    stored.catch((error: unknown) => {
      if (!isRefusedContent(error)) return;
      for (const later of this.events.slice(event.offset)) Object.assign(later, { offset: later.offset - 1 });
      for (const list of lists) list.splice(list.indexOf(event), 1);
    });
    return stored;
  }
}
