// The events of a run. The output before its last wait stays valid, so a replay must not append that again.
import { parseJson, stringifyJson } from '../../../json.js';
import { EventLog } from './event-log.js';
import { placeOf } from '../journal.js';
import { MissingOutput, offsetAfterMoves } from './missing-output.js';
import { isRefusedContent, type Message, type Reports } from '../../protocol/outbox.js';
import { OutputSet } from './output-set.js';
import type { ClaimedRun, OffsetRange, StoredNote, StoredQuestion } from '../../protocol/routes.js';
import { type OutputEvent, type RunEvent, type RunQuestion, validOutput } from '../../run.js';
import type { Effect } from '../scopes.js';

export function rangesOf({ output }: Pick<Effect, 'output'>): readonly OffsetRange[] {
  const ranges: [number, number][] = [];
  for (const part of output) {
    const [first, last] = 'offset' in part ? [part.offset, part.offset] : part;
    const previous = ranges.at(-1);
    if (previous?.[1] === first - 1) previous[1] = last;
    else ranges.push([first, last]);
  }
  return ranges;
}

function offsetsOf({ output }: Effect): readonly number[] {
  return rangesOf({ output }).flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, at) => first + at),
  );
}

const asOutput = (offsets: Iterable<number>): Effect['output'] =>
  Array.from(offsets, (offset) => [offset, offset] as const);

export class Output {
  readonly log: EventLog;
  readonly missing = new MissingOutput();
  private stepOf: (() => string | undefined) | undefined;
  /** Has a 1 at the offset of each output of earlier attempts that stays valid. */
  private kept: Uint8Array = new Uint8Array();
  /** The part of it that the handler has not repeated yet. */
  private unrepeated: OutputSet;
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
  /** The copies of the events that a `restart` of this attempt has voided although they still count, by the old offsets. */
  private readonly copies = new Map<number, RunEvent>();

  constructor(private readonly reports: Reports) {
    this.log = new EventLog((json) => reports.parse(json));
    this.unrepeated = new OutputSet(this.log);
  }

  get isHolding(): boolean {
    return this.held !== undefined;
  }

  /** Call it when `log` has the events of the earlier attempts. */
  begin({ run, unanswered, restart, last_wait: lastWait }: ClaimedRun, notes: readonly StoredNote[]): void {
    const { log, lastPlaces } = this;
    const questions: readonly StoredQuestion[] = [...run.answers, ...unanswered, ...run.questions];
    const early = new Set(questions.flatMap((question) => (question.early ? question.id : [])));
    const asked = new Map(
      log.marks.flatMap((mark) => (mark.type === 'waiting' ? [[mark.offset, mark.data.id]] : [])),
    );
    const lastAsked = [...asked].filter(([, id]) => !early.has(id)).at(-1)?.[0];
    const offset = Math.min(Math.max(lastAsked ?? 0, lastWait?.offset ?? 0), log.count);
    if (lastWait?.place && lastWait.offset >= offset) lastPlaces.add(lastWait.place);
    for (let at = offset; asked.has(at); at--) lastPlaces.add(placeOf('question', asked.get(at) as string));
    const keptOffset = offsetAfterMoves(
      log,
      offset,
      notes.flatMap((note) => (note.type === 'discard' ? note.output : [])),
    );
    if (restart) this.restartOffset = keptOffset;
    this.parallelOffset = notes.find((note) => note.type === 'output')?.offset ?? Infinity;
    this.kept = log.validFlags(log.count).slice(0, keptOffset + 1);
    this.unrepeated = new OutputSet(log, this.kept.slice());
    if (!this.unrepeated.isEmpty) this.held = [];
  }

  restart(): void {
    const offset = this.restartOffset;
    this.restartOffset = undefined;
    if (offset !== undefined) void this.append({ type: 'restart', data: { offset } });
  }

  /** The handler emits while a call is open. Returns a note for later attempts, the first time. */
  beginParallel(): StoredNote | undefined {
    if (this.parallelOffset < Infinity) return undefined;
    this.parallelOffset = this.log.count;
    return { type: 'output', offset: this.parallelOffset };
  }

  /** Whether an earlier attempt has emitted this value. That event then counts as emitted. */
  isRepeated(data: unknown, effects: readonly Effect[]): boolean {
    const offset = this.unrepeated.take(data);
    if (offset !== undefined) this.countAsEmitted([offset, offset], effects);
    return offset !== undefined;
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
    if (wasMissing) this.missing.repetitions.add(this.log.at(this.log.count));
    return stored;
  }

  /** The server appends this event itself. */
  addQuestion({ id, data }: RunQuestion): void {
    this.log.add({ type: 'waiting', data: { id, data } });
  }

  /** Stands in for a function of `once` that is not called again. */
  repeat(ranges: readonly OffsetRange[], effects: readonly Effect[]): void {
    for (const range of ranges) {
      const taken = this.unrepeated.takeRange(range);
      if (taken) this.countAsEmitted(taken, effects);
      else for (const event of this.log.slice(range)) this.repeatEvent(event, effects);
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
    this.missing.expect(this.unrepeated.split(this.parallelOffset));
  }

  /** A new effect has ended, so the handler is on a new path, and the held output is new. */
  releaseHeld(): void {
    for (const { message, effects } of this.held?.splice(0) ?? []) void this.append(message, effects);
  }

  stopHolding(): void {
    this.releaseHeld();
    this.held = undefined;
  }

  /** Voids the output of a function that has failed, also for the functions around it. Returns the voided events. */
  discard(failed: Effect, enclosing: readonly Effect[]): readonly OffsetRange[] {
    this.held &&= this.held.filter(({ effects }) => !effects.includes(failed));
    const voided = new Set(offsetsOf(failed));
    if (voided.size === 0) return [];
    for (const offset of voided) {
      const copy = this.copies.get(offset);
      if (copy) voided.add(copy.offset);
      this.kept[offset] = 0;
    }
    for (const effect of enclosing)
      effect.output = asOutput(offsetsOf(effect).filter((offset) => !voided.has(offset)));
    this.restart();
    this.keepOnly(validOutput(this.log.all).filter(({ offset }) => !voided.has(offset)));
    return rangesOf({ output: asOutput(voided) });
  }

  async resume(kept: readonly OutputEvent[], stepOf: Output['stepOf']): Promise<void> {
    this.stepOf = stepOf ?? this.stepOf;
    this.held = undefined;
    this.unrepeated = new OutputSet(this.log);
    this.missing.dismiss();
    this.kept = new Uint8Array(this.log.count + 1);
    for (const { offset } of kept) this.kept[offset] = 1;
    if (this.keepOnly(kept)) await this.reports.flush();
  }

  private repeatEvent(event: RunEvent, effects: readonly Effect[]): void {
    if (event.type !== 'output' || this.isRepeated(event.data, effects)) return;
    if (this.kept[event.offset] === 1) {
      this.takeMissing(event.data);
      for (const { output } of effects) output.push(event);
    } else {
      void this.emit({ data: event.data, step: this.stepOf?.() ?? event.step }, effects, false);
    }
  }

  private countAsEmitted(range: OffsetRange, effects: readonly Effect[]): void {
    for (const { output } of effects) output.push(range);
    if (this.unrepeated.isEmpty) this.stopHolding();
  }

  /** Returns whether the value was missing. The last one proves that the others were repetitions, too. */
  private takeMissing(data: unknown): boolean {
    const { missing } = this;
    const wasMissing = missing.take(data);
    const isComplete = missing.repetitions.size > 0 && !missing.isExpected;
    if (wasMissing && isComplete)
      this.keepOnly(validOutput(this.log.all).filter((event) => !missing.repetitions.has(event)));
    return wasMissing;
  }

  /** Voids all other output. Returns whether it has appended events. */
  private keepOnly(kept: readonly OutputEvent[]): boolean {
    const offsets = new Set(kept.map(({ offset }) => offset));
    const voided = validOutput(this.log.all).find(({ offset }) => !offsets.has(offset));
    if (!voided && this.restartOffset === undefined) return false;
    const offset = (this.restartOffset = voided ? voided.offset - 1 : this.log.count);
    this.restart();
    for (const { type, data, step, offset: old } of kept.filter((event) => event.offset > offset)) {
      void this.append({ type, data, step });
      this.copies.set(old, this.log.at(this.log.count));
    }
    return true;
  }

  private append(message: Message, effects: readonly Effect[] = [], isAwaited = false): Promise<void> {
    const json = stringifyJson(message);
    const stored = this.reports.event(json, isAwaited);
    const copy = typeof message.data === 'object' ? (this.reports.parse(json) as Message) : message;
    const event = this.log.add(copy);
    for (const { output } of effects) output.push(event);
    stored.catch((error: unknown) => {
      if (!isRefusedContent(error)) return;
      this.log.remove(event);
      for (const effect of effects) effect.output = effect.output.filter((part) => part !== event);
    });
    return stored;
  }
}
