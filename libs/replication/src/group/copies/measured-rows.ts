import type { BuildCommand, ForkSource, GroupId } from '#contracts';
import {
  decodeRows,
  evaluateRead,
  exportRows,
  indexSteps,
  type KeyRange,
  type PagePlace,
  readNamespace,
  rowsOfEntry,
  type StateReader,
  type Usage,
  UsageMeter,
} from '#state-machine';

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** The data of a copy: a group's whole state, a namespace with its history, or a namespace at the position of a fork. */
export interface CopySource {
  readonly group: GroupId;
  readonly ns?: string | undefined;
  readonly seq?: number | undefined;
  /** Asks for an upper bound, which reads no row of a whole state, and only the first rows of a fork. */
  readonly isBound?: boolean | undefined;
}

export interface MeasuredPage {
  readonly rows: readonly Row[];
  /** The size of the page on its way to the copy. */
  readonly sentBytes: number;
}

/** Returns an upper bound of the bytes that the pages leave out. No scan stays open between two pages. */
export type Pages = Generator<MeasuredPage, number, void>;

const PAGE_BYTES = 262_144;
/** A client waits for a fork, so the upper bound of its size only reads this much of its data. */
const FORK_SAMPLE_BYTES = 16 * 1_048_576;
/** The bytes around the JSON of an object in a page of a fork. */
const ENTRY_OVERHEAD_BYTES = 80;
const FIRST_KEY = Uint8Array.of(0);
const AFTER_LAST_KEY = Uint8Array.of(0xff);
const NO_PAGE: MeasuredPage = { rows: [], sentBytes: 0 };

/** Reads the rows that a copy would write, page by page. `state` returns the current state of the group. */
export function pagesOf(state: () => StateReader, { ns, seq, isBound }: CopySource): Pages {
  if (ns === undefined) return statePages(state);
  if (seq === undefined) return namespacePages(state, ns);
  return forkPages(state, { ns, seq }, isBound === true ? FORK_SAMPLE_BYTES : Infinity);
}

/** Yields a page for each step that an index build still needs. */
export function* indexPages(state: () => StateReader, command: BuildCommand): Pages {
  for (const rows of indexSteps(state, command)) {
    const bytes = rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    // A step without rows counts too, because a copy without steps loses its reservation.
    yield { rows, sentBytes: Math.max(1, bytes) };
  }
  return 0;
}

function* statePages(state: () => StateReader): Pages {
  let gte: Uint8Array | undefined = FIRST_KEY;
  while (gte !== undefined) {
    const range: KeyRange = { gte, lt: AFTER_LAST_KEY };
    const rows: Row[] = [];
    let sentBytes = 0;
    gte = undefined;
    for (const row of state().scan(range)) {
      const [key, value] = row;
      if (sentBytes >= PAGE_BYTES) {
        gte = key;
        break;
      }
      rows.push(row);
      sentBytes += key.length + value.length;
    }
    yield { rows, sentBytes };
  }
  return 0;
}

function* namespacePages(state: () => StateReader, ns: string): Pages {
  let after: PagePlace | undefined;
  do {
    const page = exportRows(state(), ns, after, PAGE_BYTES);
    const rows = [...decodeRows(page.rows)].flatMap(({ rest, value }): Row[] =>
      value ? [[rest, value]] : [],
    );
    yield { rows, sentBytes: page.rows.length };
    after = page.next;
  } while (after !== undefined);
  return 0;
}

function* forkPages(state: () => StateReader, { ns, seq }: ForkSource, limitBytes: number): Pages {
  let cursor: string | undefined;
  let sampledBytes = 0;
  while (sampledBytes < limitBytes) {
    const page = evaluateRead(state(), { kind: 'copy', ns, seq, cursor });
    if (page.kind !== 'page') return 0;
    const sentBytes = page.objects.reduce((sum, { length }) => sum + length, 0);
    yield { rows: page.objects.flatMap(rowsOfEntry), sentBytes };
    sampledBytes += sentBytes;
    cursor = page.nextCursor;
    if (cursor === undefined) return 0;
  }
  const meter = new UsageMeter();
  let usage: Usage | undefined;
  while ((usage = meter.read(state(), readNamespace(state(), ns))) === undefined) yield NO_PAGE;
  const namespace = readNamespace(state(), ns);
  // A fork of the past may consist of versions that were deleted since.
  const pastBytes = namespace !== undefined && seq < namespace.commitSeq ? (namespace.historyBytes ?? 0) : 0;
  return Math.max(0, usage.bytes + usage.objects * ENTRY_OVERHEAD_BYTES + pastBytes - sampledBytes);
}
