// The notes that earlier attempts have taken in one lane, and how far this attempt has repeated them.
import type { Note } from './messages.js';

export interface Entry {
  readonly note: Note;
  readonly position: number;
  /** An earlier entry of the same call. A replay notes a call again if it has become required. */
  readonly earlier: Entry | undefined;
  isRepeated: boolean;
}

/** The entries of one call. Its outcome waits for those from `since` up to its `end`. */
interface RecordedCall {
  since?: number | undefined;
  call?: Entry;
  activity?: Note | undefined;
  end?: Entry | undefined;
}

export class Recording {
  private readonly entries: Entry[] = [];
  private readonly calls = new Map<string, RecordedCall>();
  /** The required calls that this attempt has not made yet. */
  private readonly required = new Set<Entry>();
  /** All required calls, by the keys of the errors and cancellations that they have followed. */
  private readonly followers = new Map<string, Entry[]>();
  /** These entries came after a revoked one, so the handler may not repeat them. */
  private readonly optional = new Set<Entry>();
  /** The `open` notes of the calls that this attempt has not made yet, oldest first. */
  private readonly awaited = new Map<string, Entry>();
  private repeatedCount = 0;

  add(note: Note): void {
    if (note.type === 'revoke') return this.revoke(note.call);
    const recorded = this.calls.get(note.call) ?? {};
    const earlier = note.type === 'call' ? recorded.call : undefined;
    const entry = { note, position: this.entries.length, earlier, isRepeated: false };
    this.calls.set(note.call, recorded);
    if (note.type === 'open') {
      if (recorded.since === undefined) this.awaited.set(note.call, entry);
      recorded.since ??= entry.position;
      return;
    }
    if (note.type === 'activity') {
      recorded.activity = note;
      return;
    }
    if (note.type === 'call') recorded.call = entry;
    else {
      this.repeat(recorded.end);
      recorded.end = entry;
    }
    this.entries.push(entry);
    if (note.required) this.required.add(entry);
    const after = note.required?.after;
    if (after !== undefined) this.followers.set(after, [...(this.followers.get(after) ?? []), entry]);
  }

  of(key: string): Readonly<RecordedCall> | undefined {
    return this.calls.get(key);
  }

  repeat(entry: Entry | undefined): void {
    if (!entry) return;
    this.repeat(entry.earlier);
    entry.isRepeated = true;
    this.required.delete(entry);
    while (this.entries[this.repeatedCount]?.isRepeated) this.repeatedCount += 1;
  }

  /** Forgets the end of a call and the events before it, because it is made again. */
  revoke(key: string): void {
    const recorded = this.calls.get(key);
    if (!recorded) return;
    this.stopAwaiting(key);
    recorded.since = undefined;
    recorded.activity = undefined;
    if (!recorded.end) return;
    for (const entry of this.entries.slice(recorded.end.position)) this.optional.add(entry);
    for (const entry of this.followersOf(key)) this.required.delete(entry);
    this.repeat(recorded.end);
    recorded.end = undefined;
  }

  /** Returns the calls that have followed an error or a cancellation, and that this attempt has not made yet. */
  followersOf(key: string): readonly Entry[] {
    return (this.followers.get(key) ?? []).filter((entry) => this.required.has(entry));
  }

  /** Whether two calls that were open at the same time had one batch. The later one would have a note otherwise. */
  wereCalledTogether(key: string, other: string): boolean {
    return !this.calls.get(key)?.call && !this.calls.get(other)?.call;
  }

  /** Returns a call that must be made before any new one. */
  firstRequired(): Note | undefined {
    for (const { note } of this.required) {
      const after = note.required?.after;
      if (after === undefined || this.calls.get(after)?.end?.isRepeated) return note;
    }
    return undefined;
  }

  stopAwaiting(key: string): void {
    this.awaited.delete(key);
  }

  /** Yields the calls that were open when a call was made, and that this attempt has not made yet. */
  *rivalsOf(key: string): Generator<Note, undefined> {
    const own = this.calls.get(key)?.call;
    if (!own) return;
    for (const [other, { note, position }] of this.awaited) {
      if (position > own.position) return;
      const endPosition = this.calls.get(other)?.end?.position ?? Infinity;
      if (endPosition > own.position) yield { ms: own.note.ms ?? 0, ...note };
    }
  }

  /** Yields the events that came while a call was open, and that this attempt has not repeated yet. */
  *before(
    key: string,
    open: ReadonlyMap<string, unknown>,
    maySkipCalls: boolean,
  ): Generator<Note, undefined> {
    const { since = Infinity, end } = this.calls.get(key) ?? {};
    const until = end?.position ?? this.entries.length;
    for (let position = Math.max(since, this.repeatedCount); position < until; position++) {
      const entry = this.entries[position] as Entry;
      const isSkipped = (maySkipCalls || this.optional.has(entry)) && !open.has(entry.note.call);
      if (!entry.isRepeated && !isSkipped) yield entry.note;
    }
  }
}
