// The stored timeline of a run; see FORMAT.md, "Timelines". Its marks are appended to one row, which also has the open
// phase. So a commit reads and writes one row for each run, until that row is full and its marks become a page.
import { ByteReader, ByteWriter, sizedLength, utf8Length } from '#codec';
import { Table } from '../store/format';
import { joinKey } from '../store/keys';
import type { Overlay } from '../store/overlay';
import type { StateReader } from '../store/state-reader';

/** Logs are replayed, so a change of these numbers needs a new version of the rules. */
const PAGE_BYTES = 1_024;
/** A timeline keeps this many pages of its beginning, as many of its end, and the one with the last error of an attempt. */
const KEPT_PAGES = 16;
const NO_PAGE = -1;

/** Stored rows have the indexes of these two lists. */
const PHASE_KINDS = ['none', 'attempt', 'delay', 'backoff', 'thread_busy', 'no_worker'] as const;
const MARK_KINDS = [
  'attempt',
  'delay',
  'backoff',
  'thread_busy',
  'no_worker',
  'limit',
  'coarse_attempt',
  'coarse_queue',
  'try',
  'result',
  'take',
  'question',
  'sleep',
  'receive',
  'child',
  'question_end',
  'sleep_end',
  'receive_end',
  'child_end',
  'only_these_waits',
] as const;
const Flag = { name: 0x20, error: 0x40, link: 0x80 } as const;
const KIND_BITS = 0x1f;

/** The one thing that a run does at a time. With `none`, it has finished, or has only waits. */
export interface Phase {
  readonly kind: (typeof PHASE_KINDS)[number];
  /** The number of an attempt, or the time at which a backoff ends; otherwise 0. */
  readonly detail: number;
}

/** A finished phase or try, or the beginning or the end of a wait. */
export interface Mark {
  readonly kind: (typeof MARK_KINDS)[number];
  readonly startMs: number;
  readonly endMs: number;
  readonly name?: string | undefined;
  readonly error?: string | undefined;
  /** The id of a child, or the commit position of a take in decimal digits. */
  readonly link?: string | undefined;
}

export interface TimelineHead {
  /** The commit position of the last version of the run that the timeline covers. */
  seq: number;
  /** The creation of the run. Stored times count from it. */
  readonly originMs: number;
  phase: Phase;
  sinceMs: number;
  /** The reading of the namespace's limit clock at `sinceMs`. */
  limitMs: number;
  /** The time in the queue since the last attempt, without the open phase. */
  queuedMs: number;
}

export interface StoredTimeline {
  readonly head: TimelineHead;
  readonly pages: number;
  readonly errorPage: number;
  /** The marks that follow the pages. */
  readonly lastMarks: Uint8Array;
}

/** No run has the empty id, so that key is free for the limit clock. */
export function timelineKey(ns: number, id: string): Uint8Array {
  const idBytes = utf8Length(id);
  const writer = new ByteWriter(5 + sizedLength(idBytes));
  writer.u8(Table.timelines);
  writer.u32(ns);
  writer.string(id, idBytes);
  return writer.finish();
}

function pageKey(key: Uint8Array, page: number): Uint8Array {
  const writer = new ByteWriter(6);
  writer.u48(page);
  return joinKey(key, writer.finish());
}

export function readStoredTimeline(reader: StateReader, key: Uint8Array): StoredTimeline | undefined {
  const row = reader.get(key);
  if (!row) return undefined;
  const bytes = new ByteReader(row);
  const seq = bytes.varint();
  const originMs = bytes.u48();
  const phase = { kind: PHASE_KINDS[bytes.u8()] as Phase['kind'], detail: bytes.varint() };
  const sinceMs = originMs + bytes.varint();
  return {
    head: { seq, originMs, phase, sinceMs, limitMs: bytes.varint(), queuedMs: bytes.varint() },
    pages: bytes.varint(),
    errorPage: bytes.varint() + NO_PAGE,
    lastMarks: bytes.raw(bytes.remaining),
  };
}

/** Stores a new head, and appends marks to those of the `stored` timeline. */
export function storeTimeline(
  rows: Overlay,
  key: Uint8Array,
  stored: StoredTimeline | undefined,
  { head, marks }: { readonly head: TimelineHead; readonly marks: readonly Mark[] },
): void {
  let pages = stored?.pages ?? 0;
  let errorPage = stored?.errorPage ?? NO_PAGE;
  const dropUnlessKept = (page: number): void => {
    const isInMiddle = page >= KEPT_PAGES && page < pages - KEPT_PAGES;
    if (isInMiddle && page !== errorPage) rows.delete(pageKey(key, page));
  };
  let page = new ByteWriter((stored?.lastMarks.length ?? 0) + 32);
  if (stored) page.raw(stored.lastMarks);
  for (const mark of marks) {
    if (page.length >= PAGE_BYTES) {
      rows.put(pageKey(key, pages++), page.finish());
      dropUnlessKept(pages - KEPT_PAGES - 1);
      page = new ByteWriter(PAGE_BYTES);
    }
    writeMark(page, mark, head.originMs);
    if (mark.kind === 'attempt' && mark.error !== undefined) {
      const earlier = errorPage;
      errorPage = pages;
      dropUnlessKept(earlier);
    }
  }
  const row = new ByteWriter(page.length + 32);
  row.varint(head.seq);
  row.u48(head.originMs);
  row.u8(PHASE_KINDS.indexOf(head.phase.kind));
  row.varint(head.phase.detail);
  row.varint(Math.max(0, head.sinceMs - head.originMs));
  row.varint(head.limitMs);
  row.varint(head.queuedMs);
  row.varint(pages);
  row.varint(errorPage - NO_PAGE);
  row.raw(page.view());
  rows.put(key, row.finish());
}

/** After a move or a merge, a time can be earlier than the one before it. */
function writeMark(writer: ByteWriter, mark: Mark, originMs: number): void {
  const { name, error, link } = mark;
  const startMs = Math.max(mark.startMs, originMs);
  writer.u8(
    MARK_KINDS.indexOf(mark.kind) |
      (name === undefined ? 0 : Flag.name) |
      (error === undefined ? 0 : Flag.error) |
      (link === undefined ? 0 : Flag.link),
  );
  writer.varint(startMs - originMs);
  writer.varint(Math.max(0, mark.endMs - startMs));
  if (name !== undefined) writer.string(name);
  if (error !== undefined) writer.string(error);
  if (link !== undefined) writer.string(link);
}

function* marksOf(page: Uint8Array, originMs: number): Generator<Mark> {
  for (const bytes = new ByteReader(page); bytes.remaining > 0;) {
    const first = bytes.u8();
    const startMs = originMs + bytes.varint();
    yield {
      kind: MARK_KINDS[first & KIND_BITS] as Mark['kind'],
      startMs,
      endMs: startMs + bytes.varint(),
      name: first & Flag.name ? bytes.string() : undefined,
      error: first & Flag.error ? bytes.string() : undefined,
      link: first & Flag.link ? bytes.string() : undefined,
    };
  }
}

function keptPages({ pages, errorPage }: StoredTimeline): readonly number[] {
  const kept = new Set(errorPage !== NO_PAGE && errorPage < pages ? [errorPage] : []);
  for (let count = 0; count < Math.min(pages, KEPT_PAGES); count++) kept.add(count).add(pages - 1 - count);
  return [...kept].sort((left, right) => left - right);
}

/** Yields the marks in the order in which they were appended, and `gap` in the place of dropped pages. */
export function* readMarks(
  reader: StateReader,
  key: Uint8Array,
  stored: StoredTimeline,
): Generator<Mark | 'gap'> {
  let next = 0;
  for (const page of keptPages(stored)) {
    const row = reader.get(pageKey(key, page));
    if (!row) throw new Error(`a timeline lacks its page ${page}`);
    if (page > next) yield 'gap';
    next = page + 1;
    yield* marksOf(row, stored.head.originMs);
  }
  yield* marksOf(stored.lastMarks, stored.head.originMs);
}

/** Returns the phase in which the run was. */
export function removeTimeline(rows: Overlay, ns: number, id: string): Phase | undefined {
  const key = timelineKey(ns, id);
  const stored = id === '' ? undefined : readStoredTimeline(rows, key);
  if (!stored) return undefined;
  for (const page of keptPages(stored)) rows.delete(pageKey(key, page));
  rows.delete(key);
  return stored.head.phase;
}
