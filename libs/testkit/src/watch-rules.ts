import type { ChangeBatch, ChangeEvent } from '#contracts';
import type { WatchFilter } from '#watch';
import type { SseEvent } from './sse';
import { meetsModel } from './where-model';

/** The request and the events of one watch connection. */
export interface WatchStream {
  readonly ns: string;
  readonly filter: WatchFilter;
  /** `from_commit`, or `Last-Event-ID` plus one; absent for a watch that starts now. */
  readonly from?: number;
  readonly initial: boolean;
  /** All events received, in order. An interrupted connection may end anywhere. */
  readonly events: readonly SseEvent[];
  /** The position that the stream must have reached, if it had enough time. */
  readonly reached?: number;
}

interface WireEvent {
  readonly type?: unknown;
  readonly ns?: unknown;
  readonly id?: unknown;
  readonly commit_seq?: unknown;
  readonly ts?: unknown;
  readonly reason?: unknown;
  readonly object?: unknown;
  readonly last_commit?: unknown;
  readonly retry_after_ms?: unknown;
}

interface Expected {
  readonly seq: number;
  readonly lastOfBatch: boolean;
  readonly text: string;
}

const END_REASONS = ['token_expired', 'token_revoked', 'draining', 'region_changed', 'unavailable'];
const decoder = new TextDecoder();

/** Whether a version of an object matches a filter. `event` is the put that created the version. */
export function matchesModel({ id, type, tags, object }: ChangeEvent, filter: WatchFilter): boolean {
  if (!id.startsWith(filter.prefix ?? '')) return false;
  if (filter.type !== undefined && type !== filter.type) return false;
  if (Object.entries(filter.tags ?? {}).some(([key, value]) => tags[key] !== value)) return false;
  if (filter.where === undefined) return true;
  const { body } = JSON.parse(decoder.decode(object)) as { readonly body: unknown };
  return filter.where.every((condition) => meetsModel(body, condition));
}

/** Returns the last change of each live object that matches the filter, by id, as of `position`. */
export function stateAt(
  history: readonly ChangeBatch[],
  filter: WatchFilter,
  position: number,
): Map<string, { readonly batch: ChangeBatch; readonly event: ChangeEvent }> {
  const state = new Map<string, { batch: ChangeBatch; event: ChangeEvent }>();
  for (const batch of history) {
    if (batch.commitSeq > position) break;
    for (const event of batch.events) {
      if (event.kind === 'put') state.set(event.id, { batch, event });
      else state.delete(event.id);
    }
  }
  return new Map([...state].filter(([, { event }]) => matchesModel(event, filter)));
}

/**
 * Compares a recorded stream with the namespace's whole history, in order from its first change. Returns every
 * violation of the guarantees for watches: order, completeness, no duplicates, correct content, atomic batches, `id:`
 * lines only where a client may resume, correct bookmarks, a correct `last_commit`, and no events after the end.
 *
 * A session of several connections is complete if each of them is valid and each began after the last `id:` of the
 * previous one.
 */
export function checkWatchStream(stream: WatchStream, history: readonly ChangeBatch[]): string[] {
  return new StreamChecker(stream, history).check();
}

class StreamChecker {
  private readonly violations: string[] = [];
  private expected: readonly Expected[] = [];
  /** Number of events in `expected` that were received. */
  private delivered = 0;
  /** Position up to which the stream has reported to be complete; `undefined` before the first report. */
  private position: number | undefined;
  private ended = false;
  private readonly initialRows: string[] = [];

  constructor(
    private readonly stream: WatchStream,
    private readonly history: readonly ChangeBatch[],
  ) {}

  check(): string[] {
    for (const [index, event] of this.stream.events.entries()) {
      const before = this.violations.length;
      this.event(event);
      if (this.violations.length > before) {
        // Events after a violation prove nothing: they may only follow from it.
        return this.violations.map((text) => `event ${index}: ${text}`);
      }
    }
    const { reached } = this.stream;
    if (reached !== undefined && !this.ended) {
      const due = this.expected.filter(({ seq }) => seq <= reached).length;
      if (this.position === undefined) this.violations.push('the stream never reported its start position');
      else if (this.delivered < due) this.violations.push(`${due - this.delivered} events are missing`);
      else if (this.position < reached) {
        this.violations.push(`the stream reached position ${this.position}, expected ${reached}`);
      }
    }
    return this.violations;
  }

  private event(event: SseEvent): void {
    if (this.ended) return this.fail(`event after the end of the stream: ${event.data}`);
    let wire: WireEvent;
    try {
      wire = JSON.parse(event.data) as WireEvent;
    } catch {
      return this.fail(`invalid JSON: ${event.data}`);
    }
    switch (wire.type) {
      case 'PUT':
      case 'DELETE':
      case 'LEAVE':
        return this.change(event, wire);
      case 'BOOKMARK':
        return this.bookmark(event, wire);
      case 'OVERFLOW':
        return this.overflow(event, wire);
      case 'END':
        this.ended = true;
        if (event.id !== undefined) this.fail('END has an id');
        if (!END_REASONS.includes(String(wire.reason)))
          this.fail(`END with the unknown reason ${String(wire.reason)}`);
        return;
      default:
        return this.fail(`unknown event type ${String(wire.type)}`);
    }
  }

  private change(event: SseEvent, wire: WireEvent): void {
    const text = JSON.stringify(wire);
    if (this.position === undefined) {
      if (!this.stream.initial) return this.fail('change before the first bookmark');
      if (event.id !== undefined) this.fail('an event of the initial state has an id');
      this.initialRows.push(text);
      return;
    }
    const expected = this.expected[this.delivered];
    if (expected === undefined) return this.fail(`unexpected event ${text}`);
    if (expected.text !== text) return this.fail(`expected ${expected.text}, got ${text}`);
    this.delivered++;
    if (!expected.lastOfBatch) {
      if (event.id !== undefined) this.fail(`id in the middle of the batch at ${expected.seq}`);
      return;
    }
    if (event.id !== String(expected.seq)) this.fail(`the batch at ${expected.seq} ends with id ${event.id}`);
    this.position = expected.seq;
  }

  private bookmark(event: SseEvent, wire: WireEvent): void {
    const position = wire.commit_seq;
    if (typeof position !== 'number' || event.id !== String(position)) {
      return this.fail(`bookmark at ${String(position)} with id ${event.id}`);
    }
    if (wire.ns !== this.stream.ns) return this.fail(`bookmark of another namespace, ${String(wire.ns)}`);
    if (this.position === undefined) return this.begin(position);
    if (position < this.position) return this.fail(`bookmark at ${position} after ${this.position}`);
    this.claims(position, 'bookmark');
  }

  private begin(position: number): void {
    const { from, initial, filter } = this.stream;
    if (from !== undefined && position !== Math.max(from, 1) - 1) {
      return this.fail(`requested changes from ${from}, but the stream begins after ${position}`);
    }
    this.position = position;
    this.expected = this.changesAfter(position);
    if (!initial) return;
    const state = [...stateAt(this.history, filter, position)].sort(([a], [b]) => (a < b ? -1 : 1));
    const rows = state.map(([, { batch, event }]) => wireText(batch, event));
    const came = new Set(this.initialRows);
    const missing = rows.filter((row) => !came.has(row));
    if (missing.length > 0) this.fail(`the initial state at ${position} is missing ${missing.join(' ')}`);
    else if (this.initialRows.length !== rows.length)
      this.fail(`the initial state has ${this.initialRows.length} rows, expected ${rows.length}`);
  }

  private overflow(event: SseEvent, wire: WireEvent): void {
    this.ended = true;
    const last = wire.last_commit;
    if (typeof last !== 'number' || event.id !== String(last)) {
      return this.fail(`OVERFLOW at ${String(last)} with id ${event.id}`);
    }
    if (typeof wire.retry_after_ms !== 'number') this.fail('OVERFLOW without retry_after_ms');
    if (this.position === undefined) return this.fail('OVERFLOW before the first position');
    if (last < this.position) return this.fail(`OVERFLOW at ${last} after ${this.position}`);
    const owed = this.expected.slice(this.delivered).find(({ seq }) => seq <= last);
    if (owed !== undefined) this.fail(`OVERFLOW at ${last}, but ${owed.text} is missing`);
  }

  private claims(position: number, what: string): void {
    const owed = this.expected[this.delivered];
    if (owed !== undefined && owed.seq <= position) {
      return this.fail(`${what} at ${position}, but ${owed.text} is missing`);
    }
    const midBatch = this.delivered > 0 && this.expected[this.delivered - 1]?.lastOfBatch === false;
    if (midBatch) return this.fail(`${what} in the middle of a batch`);
    this.position = position;
  }

  private changesAfter(position: number): readonly Expected[] {
    const { filter } = this.stream;
    const expected: Expected[] = [];
    /** Ids of the objects that match the filter. */
    const matching = new Set<string>();
    for (const batch of this.history) {
      const texts: string[] = [];
      for (const event of batch.events) {
        const { id, kind } = event;
        const didMatch = matching.delete(id);
        const doesMatch = kind === 'put' && matchesModel(event, filter);
        if (doesMatch) matching.add(id);
        if (didMatch || doesMatch) texts.push(wireText(batch, event, kind === 'put' && !doesMatch));
      }
      if (batch.commitSeq <= position) continue;
      for (const [index, text] of texts.entries())
        expected.push({ seq: batch.commitSeq, lastOfBatch: index === texts.length - 1, text });
    }
    return expected;
  }

  private fail(text: string): void {
    this.violations.push(text);
  }
}

/** Returns an event as the server must send it, with the keys in the server's order. */
function wireText(batch: ChangeBatch, event: ChangeEvent, leaves = false): string {
  const head = {
    type: leaves ? 'LEAVE' : event.kind === 'put' ? 'PUT' : 'DELETE',
    ns: batch.ns,
    id: event.id,
    commit_seq: batch.commitSeq,
    ts: new Date(batch.tsMs).toISOString(),
  };
  if (leaves) return JSON.stringify(head);
  if (event.kind === 'delete') return JSON.stringify({ ...head, reason: event.reason });
  return JSON.stringify({ ...head, object: JSON.parse(decoder.decode(event.object)) as unknown });
}
