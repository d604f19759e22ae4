import { decodeCommand } from '#codec';
import { EntryKind, type GroupId, type LogEntry, type LogIndex } from '#contracts';
import type { LogStore } from '../ports';
import { entryName } from './entry-name';

// A replica that can't apply a committed entry stalls: it stores entries and votes as before, but applies none.

/** A committed entry needs a corrupt row, comes from a later release, or has hit a bug. */
export class EntryFailure extends Error {
  constructor(
    group: GroupId,
    readonly entry: LogEntry,
    cause: Error,
  ) {
    super(`entry ${entryName(group, entry)} cannot be applied: ${cause.message}`, { cause });
    this.name = 'EntryFailure';
  }
}

const READ_BYTES = 1_048_576;

export function* entriesFrom(log: LogStore, group: GroupId, first: number): Generator<LogEntry, void> {
  const end = ((log.state(group)?.lastIndex ?? 0) + 1) as LogIndex;
  for (let low = first; low < end;) {
    const entries = log.entries(group, low as LogIndex, end, READ_BYTES);
    yield* entries;
    low += entries.length;
  }
}

/**
 * Replaces an entry of the log by an empty one. Only safe if no other member has the entry, and no client was told that
 * it or a later one is committed. Merely skipping it would leave it to a restore, which would apply it.
 */
export function withdrawEntry(
  log: LogStore,
  group: GroupId,
  entry: LogEntry,
  done: (empty: LogEntry) => void,
): void {
  const empty = { ...entry, data: new Uint8Array(0) };
  const entries = [empty, ...entriesFrom(log, group, entry.index + 1)];
  log.append([{ group, hardState: log.state(group)?.hardState, entries }], () => done(empty));
}

/** Returns a test whether no entry after `applied` changes a namespace. A stalled state is up to date for those. */
export function untouchedAfter(log: LogStore, group: GroupId, applied: LogIndex): (ns: string) => boolean {
  const touched = new Set<string>();
  for (const { kind, data } of entriesFrom(log, group, applied + 1)) {
    if (kind === EntryKind.confChange) return () => false;
    try {
      const command = data.length === 0 ? undefined : decodeCommand(data).command;
      if (command !== undefined && 'ns' in command) touched.add(command.ns);
    } catch {
      return () => false;
    }
  }
  return (ns) => !touched.has(ns);
}
