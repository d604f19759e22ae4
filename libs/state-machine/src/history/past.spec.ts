/**
 * Goal: a query at a past position returns the result that it returned then, by every access path. Method: record the
 * results during a random history, and repeat the queries at its end.
 */
import { decodeUtf8 } from '#codec';
import {
  commitSeq,
  LIMITS,
  type Operation,
  QUERY_ORDERS,
  type QueryRequest,
  type ReadRequest,
} from '#contracts';
import { applyNext, MemoryStateStore, seededRandom } from '#testkit';
import { evaluateRead } from '../evaluate-read';
import { exportRows } from '../moves/portable-rows';
import type { StateReader } from '../store/state-reader';
import { idOfObject } from './object-content';

const ns = 'agent://demo';
const SEED = Number(process.env['SEED'] ?? 1);
const ALL = { kind: 'query', ns, order: 'id', limit: 1_000 } as const;
const where = [{ text: '$.n', path: ['n'], operator: 'gte', value: 2 }] as const;
const FILTERS = [{}, { prefix: '1' }, { tags: { n: '1' } }, { where }, { ids: { gt: '1', lte: '3' } }];

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
  applyNext(store, { kind: 'indexes', ns, paths: ['$.n'] });
});

function put(id: string, n: number, text = ''): Operation {
  return {
    op: 'put',
    id,
    type: 't',
    bodyJson: JSON.stringify({ n, text }),
    tags: { n: `${n}` },
    parents: [],
  };
}

function write(operations: readonly Operation[], tsMs = 1): number {
  const { outcome } = applyNext(store, { kind: 'write', ns, operations }, tsMs);
  if (outcome.kind !== 'done') throw new Error(outcome.detail);
  return outcome.commitSeq;
}

/** Writes more bytes than a query undoes. */
function writeMuch(): void {
  write([put('large', 0, 'x'.repeat(2 * LIMITS.pageBytes))], 1_000);
  write([{ op: 'delete', id: 'large' }], 1_000);
}

function readAll(requestOf: (cursor?: string) => ReadRequest, reader: StateReader = store): string[] {
  const found: string[] = [];
  let cursor: string | undefined;
  do {
    const page = evaluateRead(reader, requestOf(cursor));
    if (page.kind !== 'page') throw new Error(JSON.stringify(page));
    found.push(...page.objects.map((json) => decodeUtf8(json)));
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  return found;
}

const query = (request: QueryRequest, reader?: StateReader) =>
  readAll((cursor) => ({ ...request, cursor }), reader);
const byId = (objects: readonly string[]) =>
  new Map(objects.map((json) => [idOfObject(Buffer.from(json)), json]));
const many = (count: number) => Array.from({ length: count }, (_, at) => put(`x${at}`, 0));

it.each([
  ['few changes', () => undefined],
  ['many changes', writeMuch],
  ['many changes and ids', () => [writeMuch(), write(many(1_001), 1_000)]],
])(`reads and compares the past after %s (seed ${SEED})`, (_name, writeLater) => {
  const random = seededRandom(SEED);
  const recorded = Array.from({ length: 80 }, (_, step) => {
    const live = byId(query(ALL));
    const ids = new Set([random(3), random(14), random(14)].map(String));
    const timeMs = 10 * (step + 1);
    const operations = [...ids].map((id): Operation =>
      live.has(id) && random(3) === 0 ? { op: 'delete', id } : put(id, random(4), `${step}`),
    );
    const seq = write(operations, timeMs);
    const request = { ...ALL, ...FILTERS[step % 5], order: QUERY_ORDERS[step % 4]!, limit: 2 + random(5) };
    const at = random(2) === 0 ? { seq } : { timeMs: timeMs + random(10) };
    return { seq, request: { ...request, at }, result: query(request), objects: byId(query(ALL)) };
  });
  writeLater();
  const now = { seq: write([put('1', 0)], 1_000), objects: byId(query({ ...ALL, prefix: '1' })) };
  for (const { seq, request, result, objects } of recorded) {
    expect(query(request)).toEqual(result);
    const other = recorded[random(2 * recorded.length)] ?? now;
    const ids = [...new Set([...objects.keys(), ...other.objects.keys()])].filter((id) => id.startsWith('1'));
    const pairs = ids.sort().map((id) => [objects.get(id) ?? '', other.objects.get(id) ?? '']);
    const diff = { kind: 'differences', ns, fromSeq: seq, toSeq: other.seq, prefix: '1', limit: 2 } as const;
    expect(readAll((after) => ({ ...diff, after }))).toEqual(
      pairs.filter(([left, right]) => left !== right).flat(),
    );
  }
});

it('reads only the result and the later changes, until there are too many for an index', () => {
  write(many(LIMITS.scanObjects));
  const request = { ...ALL, where, at: { seq: write([put('a', 2)]) } };
  write([put('a', 0)]);
  let rows = 0;
  const counting: StateReader = {
    get: (key) => store.get(key),
    pin: (range) => store.pin(range),
    *scan(range) {
      for (const row of store.scan(range)) {
        rows++;
        yield row;
      }
    },
  };
  expect(query(request, counting)).toHaveLength(1);
  expect(rows).toBeLessThan(10);
  writeMuch();
  expect(() => query(request)).toThrow('indexes are not available this far in the past');
  expect(query({ ...request, allowScan: true })).toHaveLength(1);
});

it('looks up no versions of objects that were created after the position', () => {
  const request = { ...ALL, at: { seq: write([put('a', 0)]) } };
  write(many(1_000));
  write(many(500));
  let reads = 0;
  const counting: StateReader = {
    get: (key) => (reads++, store.get(key)),
    pin: (range) => store.pin(range),
    scan: (range) => (reads++, store.scan(range)),
  };
  expect(query(request, counting)).toHaveLength(1);
  expect(reads).toBeLessThan(30);
});

it('evaluates expiry by the time of its own changes after another namespace has moved in', () => {
  const moved = { ns: 'agent://moved', generation: 1 };
  const source = new MemoryStateStore();
  for (const id of ['a', 'b'])
    applyNext(source, { kind: 'write', ns: moved.ns, operations: [put(id, 0)] }, 9_000);
  const own = write([{ ...put('brief', 0), ttlSeconds: 1 } as Operation], 1);
  applyNext(store, { kind: 'write', ns: 'agent://other', operations: [put('a', 0)] }, 2);
  write([put('later', 0)], 3);
  const ownership = { kind: 'ownership', ...moved, seqFloor: commitSeq(2) } as const;
  applyNext(store, { ...ownership, state: 'loading' }, 9_000);
  applyNext(
    store,
    { kind: 'import', ...moved, rows: exportRows(source, moved.ns, undefined, 1e6).rows },
    9_000,
  );
  applyNext(store, { ...ownership, state: 'owned' }, 9_000);
  for (const seq of [own, own + 1])
    expect([...byId(query({ ...ALL, at: { seq } })).keys()]).toEqual(['brief']);
});
