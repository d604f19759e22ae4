import type { GroupId } from '#contracts';
import {
  decodeRows,
  evaluateRead,
  exportRows,
  type KeyRange,
  type PagePlace,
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
}

export interface MeasuredPage {
  readonly rows: readonly Row[];
  /** The size of the page on its way to the copy. */
  readonly sentBytes: number;
}

/** Returns the factor by which the whole source is larger than the pages. No scan stays open between two pages. */
type Pages = Generator<MeasuredPage, number, void>;

const PAGE_BYTES = 262_144;
/** A client waits for a fork, so its size is extrapolated from this much of its data. */
const FORK_SAMPLE_BYTES = 16 * 1_048_576;
/** The bytes around the JSON of an object in a page of a fork. */
const ENTRY_OVERHEAD_BYTES = 80;
const FIRST_KEY = Uint8Array.of(0);
const AFTER_LAST_KEY = Uint8Array.of(0xff);
const NO_PAGE: MeasuredPage = { rows: [], sentBytes: 0 };

/** Reads the rows that a copy would write, page by page. `state` returns the current state of the group. */
export function pagesOf(state: () => StateReader, { ns, seq }: CopySource): Pages {
  if (ns === undefined) return statePages(state);
  return seq === undefined ? namespacePages(state, ns) : forkPages(state, ns, seq);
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
  return 1;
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
  return 1;
}

function* forkPages(state: () => StateReader, ns: string, seq: number): Pages {
  let cursor: string | undefined;
  let sampledBytes = 0;
  while (sampledBytes < FORK_SAMPLE_BYTES) {
    const page = evaluateRead(state(), { kind: 'copy', ns, seq, cursor });
    if (page.kind !== 'page') return 1;
    const sentBytes = page.objects.reduce((sum, { length }) => sum + length, 0);
    yield { rows: page.objects.flatMap(rowsOfEntry), sentBytes };
    sampledBytes += sentBytes;
    cursor = page.nextCursor;
    if (cursor === undefined) return 1;
  }
  const meter = new UsageMeter();
  let usage: Usage | undefined;
  while ((usage = meter.read(state(), ns)) === undefined) yield NO_PAGE;
  return Math.max(1, (usage.bytes + usage.objects * ENTRY_OVERHEAD_BYTES) / sampledBytes);
}
