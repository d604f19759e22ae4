import type { GroupId, LogEntry } from '#contracts';

/** `group:index:term` of a log entry. The term distinguishes entries that had the same index. */
export type EntryName = `${number}:${number}:${number}`;

export function entryName(group: GroupId, { index, term }: Pick<LogEntry, 'index' | 'term'>): EntryName {
  return `${group}:${index}:${term}`;
}

export function parseEntryName(text: string): EntryName | undefined {
  return /^(?:0|[1-9]\d{0,15})(?::[1-9]\d{0,15}){2}$/.test(text) ? (text as EntryName) : undefined;
}

const NO_DATA = new Uint8Array(0);

/** Yields the log as a node with RAFT_SKIP_ENTRIES=`names` applies it: skipped entries are empty. */
export function* withoutSkipped(
  group: GroupId,
  entries: Iterable<LogEntry>,
  names = '',
): Generator<LogEntry, void> {
  const skipped = names.split(',').map((name) => name.trim());
  for (const entry of entries)
    yield skipped.includes(entryName(group, entry)) ? { ...entry, data: NO_DATA } : entry;
}
