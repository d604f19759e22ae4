// The events of a run. The output before its last wait stays valid, so a replay must not append that again.
import { parseJson, stringifyJson } from '../json.js';
import { wait } from '../transport/waiting.js';
import { type Effect, effectsOf, type Scope } from './activity.js';
import { isRefusedContent, type Message, type Reports } from './outbox.js';
import { placeOf } from './past.js';
import type { ClaimedRun, OffsetRange } from './routes.js';
import { type OutputEvent, type RunEvent, validOutput } from './run.js';

/** Parallel branches have this long between two repeated events. */
const CATCH_UP_MS = 100;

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

/**
 * Recognizes repeated output by its content, because parallel branches can change the order. Other output is held back. It
 * is new, unless the handler reaches its last wait without having repeated everything: then it stands for the missing
 * output, as the tokens of a model do.
 */
class Replay {
  readonly held: { readonly message: Message; readonly scope: Scope | undefined }[] = [];
  /** The number of held events when the handler reached the wait. */
  variants: number | undefined;
  caughtUp: Promise<void> | undefined;
  remaining: number;
  private readonly earlier = new Map<string, OutputEvent[]>();

  constructor(
    kept: readonly OutputEvent[],
    readonly places: ReadonlySet<string>,
  ) {
    this.remaining = kept.length;
    for (const event of [...kept].reverse()) {
      const json = canonicalJson(event.data);
      const same = this.earlier.get(json) ?? [];
      this.earlier.set(json, same);
      same.push(event);
    }
  }

  take(data: unknown): OutputEvent | undefined {
    const event = this.earlier.get(canonicalJson(data))?.pop();
    if (event) this.remaining -= 1;
    return event;
  }
}

export class Output {
  /** The events of all attempts, including those that are not committed yet. */
  readonly events: RunEvent[] = [];
  private stepOf: (() => string | undefined) | undefined;
  /** The output of earlier attempts that stays valid. */
  private kept: ReadonlySet<RunEvent> = new Set();
  private replay: Replay | undefined;
  /** Set until the `restart` is appended. Not before the handler acts, because it may call `resume`. */
  private restartOffset: number | undefined;

  constructor(private readonly reports: Reports) {}

  /** Call it when `events` has those of the earlier attempts. */
  begin({ restart, last_wait: lastWait }: ClaimedRun): void {
    const { events } = this;
    const lastQuestion = events.map(({ type }) => type).lastIndexOf('waiting') + 1;
    const offset = Math.min(Math.max(lastQuestion, lastWait?.offset ?? 0), events.length);
    const places = new Set(lastWait?.place ? [lastWait.place] : []);
    for (let at = offset - 1, event = events[at]; event?.type === 'waiting'; event = events[--at])
      places.add(placeOf('question', event.data.id));
    if (restart) this.restartOffset = offset;
    const kept = validOutput(events).filter((event) => event.offset <= offset);
    this.kept = new Set(kept);
    if (kept.length > 0) this.replay = new Replay(kept, places);
  }

  restart(): void {
    const offset = this.restartOffset;
    this.restartOffset = undefined;
    if (offset !== undefined) void this.append({ type: 'restart', data: { offset } });
  }

  /** Whether an earlier attempt has emitted this value. That event then counts as emitted. */
  isRepeated(data: unknown, scope: Scope | undefined): boolean {
    const event = this.replay?.take(data);
    if (!event) return false;
    for (const { output } of effectsOf(scope)) output.push(event);
    if (this.replay?.remaining === 0) this.endReplay();
    return true;
  }

  /** Returns the commit of the event; `undefined` if it is held back. */
  emit(
    given: Omit<Message, 'type'>,
    scope: Scope | undefined,
    isAwaited: boolean,
  ): Promise<void> | undefined {
    const message = { type: 'output', data: given.data, step: given.step ?? this.stepOf?.() } as const;
    this.restart();
    if (!this.replay) return this.append(message, scope, isAwaited);
    this.replay.held.push({ message: parseJson(stringifyJson(message), true) as Message, scope });
    return undefined;
  }

  /** Stands in for a function of `once` that is not called again. */
  repeat(ranges: readonly OffsetRange[], scope: Scope | undefined): void {
    for (const event of ranges.flatMap(([first, last]) => this.events.slice(first - 1, last))) {
      if (event.type !== 'output' || this.isRepeated(event.data, scope)) continue;
      if (this.kept.has(event)) for (const { output } of effectsOf(scope)) output.push(event);
      else void this.emit({ data: event.data, step: this.stepOf?.() ?? event.step }, scope, false);
    }
  }

  /** The handler has reached a wait. If that was its last one, this resolves when the replay is over. */
  reach(place: string): Promise<void> | undefined {
    const { replay } = this;
    if (!replay?.places.has(place)) return undefined;
    replay.variants ??= replay.held.length;
    return (replay.caughtUp ??= this.catchUp(replay));
  }

  /** A new effect has ended, so the handler is on a new path, and the held output is new. */
  releaseHeld(): void {
    if (this.replay?.caughtUp) return this.endReplay();
    for (const { message, scope } of this.replay?.held.splice(0) ?? []) void this.append(message, scope);
  }

  endReplay(): void {
    const { held = [], remaining, variants } = this.replay ?? {};
    this.replay = undefined;
    for (const { message, scope } of held.slice(remaining === 0 ? 0 : variants))
      void this.append(message, scope);
  }

  async resume(kept: readonly OutputEvent[], stepOf: Output['stepOf']): Promise<void> {
    [this.stepOf, this.replay] = [stepOf ?? this.stepOf, undefined];
    const offsets = new Set(kept.map(({ offset }) => offset));
    this.kept = new Set(this.events.filter(({ offset }) => offsets.has(offset)));
    const voided = validOutput(this.events).find(({ offset }) => !offsets.has(offset));
    if (!voided && this.restartOffset === undefined) return;
    const offset = (this.restartOffset = voided ? voided.offset - 1 : this.events.length);
    this.restart();
    for (const { type, data, step } of kept.filter((event) => event.offset > offset))
      void this.append({ type, data, step });
    await this.reports.flush();
  }

  private async catchUp(replay: Replay): Promise<void> {
    for (let before = Infinity; this.replay === replay && replay.remaining < before;) {
      before = replay.remaining;
      await wait(0);
      if (this.replay === replay && replay.remaining === before) await wait(CATCH_UP_MS);
    }
    if (this.replay === replay) this.endReplay();
  }

  /** Each event stays the same object, so that handlers can keep those of `output` in a set. */
  private append(message: Message, scope?: Scope, isAwaited = false): Promise<void> {
    const json = stringifyJson(message);
    const stored = this.reports.event(json, isAwaited);
    const copy = typeof message.data === 'object' ? (this.reports.parse(json) as Message) : message;
    const event = { ...copy, offset: this.events.length + 1 } as RunEvent;
    const lists = [this.events, ...effectsOf(scope).map(({ output }) => output)];
    for (const list of lists) list.push(event);
    stored.catch((error: unknown) => {
      if (!isRefusedContent(error)) return;
      for (const later of this.events.slice(event.offset)) Object.assign(later, { offset: later.offset - 1 });
      for (const list of lists) list.splice(list.indexOf(event), 1);
    });
    return stored;
  }
}
