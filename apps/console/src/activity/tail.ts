import type { DeleteEvent, PutEvent, StoredObject } from '#client';
import { traceId } from '../values/format';
import { firstKeys, isRecord, preview } from '../values/json';

export const TAIL_CHANGES = 1_000;
const FIELDS = 16;

/** A change without its object, which may have megabytes. */
export interface Entry {
  readonly key: string;
  readonly id: string;
  readonly ts: string;
  readonly action: 'created' | 'claimed' | 'updated' | 'deleted' | 'expired';
  readonly attempts: number;
  readonly author: string | undefined;
  readonly trace: string | undefined;
  /** Previews of the first tags and fields. */
  readonly fields: readonly string[];
  /** Those that differ from the previous version, if the tail has it. */
  readonly summary: string;
}

/** Adds a change to the front of the tail, and drops the oldest. */
export function record(tail: Entry[], event: PutEvent | DeleteEvent): void {
  const { id, ts, by: author, commit_seq: seq } = event;
  const fields = event.type === 'PUT' ? fieldsOf(event.object) : [];
  const previous = tail.find((entry) => entry.id === id);
  const attempts = event.type === 'PUT' ? (event.object.attempts ?? 0) : 0;
  const summary = fields
    .filter((field) => !previous?.fields.includes(field))
    .slice(0, 4)
    .join(' · ');
  const trace = event.trace && traceId(event.trace);
  tail.unshift({
    key: `${seq} ${id}`,
    id,
    ts,
    action: actionOf(event, previous),
    attempts,
    author,
    trace,
    fields,
    summary,
  });
  if (tail.length > TAIL_CHANGES) tail.pop();
}

function actionOf(event: PutEvent | DeleteEvent, previous: Entry | undefined): Entry['action'] {
  if (event.type === 'DELETE') return event.reason === 'expired' ? 'expired' : 'deleted';
  if (event.object.created_seq === event.commit_seq) return 'created';
  return previous && event.object.attempts === previous.attempts + 1 ? 'claimed' : 'updated';
}

function fieldsOf({ tags, body, attempts }: StoredObject): string[] {
  const records: Readonly<Record<string, unknown>>[] = [
    tags,
    isRecord(body) ? body : { body },
    attempts ? { attempts } : {},
  ];
  // `preview` copies the key; a slice would keep all of it in memory.
  return records.flatMap((values) =>
    firstKeys(values, FIELDS).map((key) => `${preview(key, 30).slice(1, -1)}: ${preview(values[key], 40)}`),
  );
}

/** Returns the entries that contain all words of a filter. */
export function matching(entries: readonly Entry[], filter: string): readonly Entry[] {
  if (filter === '') return entries;
  const words = filter.toLowerCase().split(/\s+/);
  return entries.filter(({ id, action, author, trace, fields }) => {
    const text = [id, action, author, trace, ...fields].join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
}
