/** Goal: pages, cursors, projections and scans return the right objects. Method: one example per rule. */
import * as fc from 'fast-check';
import { LIMITS, type Operation, QUERY_ORDERS, type QueryRequest } from '#contracts';
import { applyNext, MemoryStateStore, propertyRuns } from '#testkit';
import { encodeCursor } from './planner/cursor';
import { evaluateRead } from './evaluate-read';
import { openScan } from './query/object-scan';
import { Table } from './store/format';
import { openDump } from './snapshots/open-dump';

const NS = 'agent://demo';
const NOW_MS = 1_700_000_000_000;

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

function write(...operations: Operation[]): void {
  expect(writeAt(NOW_MS, ...operations)).toBe('done');
}

/** Applies a write that the leader proposes at this time, and returns its outcome. */
function writeAt(ms: number, ...operations: Operation[]): string {
  const { outcome } = applyNext(store, { kind: 'write', ns: NS, operations }, ms);
  return outcome.kind === 'done' ? 'done' : outcome.code;
}

function put(id: string, bodyJson = 'null', tags: Record<string, string> = {}): Operation {
  return { op: 'put', id, type: 'object', bodyJson, tags, parents: [] };
}

const query = (more: Partial<QueryRequest> = {}): QueryRequest => ({
  kind: 'query',
  ns: NS,
  order: 'id',
  limit: 2,
  ...more,
});

function page(request: Parameters<typeof evaluateRead>[1]): {
  ids: string[];
  texts: string[];
  nextCursor?: string;
} {
  const outcome = evaluateRead(store, request);
  if (outcome.kind !== 'page') throw new Error(`expected a page, received ${JSON.stringify(outcome)}`);
  const texts = outcome.objects.map((json) => Buffer.from(json).toString());
  const ids = texts.map((text) => (JSON.parse(text) as { id: string }).id);
  return { ids, texts, ...(outcome.nextCursor ? { nextCursor: outcome.nextCursor } : {}) };
}

describe('cursors', () => {
  it('continue at their position, regardless of objects written or deleted meanwhile', () => {
    for (const id of ['a', 'b', 'd', 'e']) write(put(id));
    const first = page({ kind: 'list', ns: NS, limit: 2 });
    expect(first.ids).toEqual(['a', 'b']);
    write({ op: 'delete', id: 'b' });
    write(put('a0'), put('c'));
    const second = page({ kind: 'list', ns: NS, limit: 9, cursor: first.nextCursor as string });
    expect(second).toMatchObject({ ids: ['c', 'd', 'e'] });
    expect(second.nextCursor).toBeUndefined();
  });

  it('are valid only for their own query', () => {
    for (const id of ['a', 'b', 'c']) write(put(id, 'null', { k: 'v' }));
    const cursor = page(query({ tags: { k: 'v' } })).nextCursor as string;
    expect(page(query({ tags: { k: 'v' }, limit: 1, cursor })).ids).toEqual(['c']);
    const others = [
      {},
      { tags: { k: 'w' } },
      { type: 'object' },
      { order: 'commit_seq' as const },
      { prefix: '' },
    ];
    for (const other of others) {
      expect(evaluateRead(store, query({ ...other, cursor }))).toMatchObject({
        code: 'invalid_request',
      });
    }
    const list = { kind: 'list', ns: NS, limit: 2, cursor } as const;
    expect(evaluateRead(store, list)).toMatchObject({ code: 'invalid_request' });
  });

  it('are rejected if a character is changed, removed or added', () => {
    for (const id of ['a', 'b', 'c']) write(put(id));
    const cursor = page(query()).nextCursor as string;
    const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=+ ';
    fc.assert(
      fc.property(fc.nat(cursor.length - 1), fc.constantFrom(...alphabet, ''), (at, character) => {
        const corrupt = cursor.slice(0, at) + character + cursor.slice(at + 1);
        fc.pre(corrupt !== cursor);
        const outcome = evaluateRead(store, query({ cursor: corrupt }));
        expect(outcome).toMatchObject({ kind: 'rejected', code: 'invalid_request' });
      }),
      propertyRuns(7, 500),
    );
    expect(evaluateRead(store, query({ cursor: '' }))).toMatchObject({ code: 'invalid_request' });
  });
});

describe('pages', () => {
  it('end early once they reach the size limit of a page', () => {
    const half = JSON.stringify('x'.repeat(LIMITS.pageBytes / 2));
    for (const id of ['a', 'b', 'c']) write(put(id, half));
    const first = page({ kind: 'list', ns: NS, limit: 100 });
    expect(first.ids).toEqual(['a', 'b']);
    expect(page({ kind: 'list', ns: NS, limit: 100, cursor: first.nextCursor as string }).ids).toEqual(['c']);
  });

  it('are empty if the namespace does not exist', () => {
    expect(evaluateRead(store, query())).toEqual({ kind: 'page', objects: [] });
  });

  it('are ordered by the bytes of UTF-8, not by UTF-16 units', () => {
    write(put('\u{1f600}'), put('\uffee'), put('z'));
    expect(page(query({ limit: 9 })).ids).toEqual(['z', '\uffee', '\u{1f600}']);
  });

  it('return the same objects with an index as without one, regardless of the size of the index', () => {
    for (let number = 0; number < 1_200; number++) {
      write(put(`i${number}`, 'null', { all: 'x', few: number % 400 === 0 ? 'yes' : 'no' }));
    }
    const expected = ['i0', 'i400', 'i800'];
    expect(page(query({ tags: { all: 'x', few: 'yes' }, limit: 9 })).ids).toEqual(expected);
    expect(page(query({ tags: { all: 'x', few: 'yes' }, order: '-commit_seq', limit: 9 })).ids).toEqual(
      [...expected].reverse(),
    );
    expect(page(query({ tags: { all: 'x' }, order: '-commit_seq' })).ids).toEqual(['i1199', 'i1198']);
  });
});

describe('a query by ids', () => {
  it('returns a range in either order, page by page', () => {
    for (const id of ['a', 'b', 'c', 'd', 'e']) write(put(id, 'null', { k: 'v' }));
    const ids = { gt: 'a', lte: 'd' };
    for (const filter of [{ ids }, { ids, tags: { k: 'v' } }]) {
      const first = page(query({ ...filter, order: '-id' }));
      expect(first.ids).toEqual(['d', 'c']);
      const cursor = first.nextCursor as string;
      expect(page(query({ ...filter, order: '-id', cursor }))).toEqual({
        ids: ['b'],
        texts: expect.anything() as unknown,
      });
      expect(page(query(filter)).ids).toEqual(['b', 'c']);
    }
  });

  it('returns nothing if the bounds contradict each other', () => {
    write(put('a'), put('b'));
    for (const order of ['id', '-id', 'commit_seq'] as const)
      expect(page(query({ ids: { gte: 'b', lt: 'a' }, order })).ids).toEqual([]);
    expect(page(query({ ids: { gte: 'b' }, prefix: 'a' })).ids).toEqual([]);
  });
});

test('conditions and cursors that are longer than any id select nothing', () => {
  const longest = 'x'.repeat(LIMITS.idBytes);
  write(put('a'), put(longest), put('y'));
  const long = 'x'.repeat(10_000);
  for (const filter of [{ prefix: long }, { type: long }, { ids: { gt: longest, lt: long } }])
    for (const order of QUERY_ORDERS) expect(page(query({ ...filter, order })).ids).toEqual([]);
  expect(page(query({ ids: { gt: long } })).ids).toEqual(['y']);
  expect(page(query({ ids: { lte: long } })).ids).toEqual(['a', longest]);
  expect(page({ kind: 'list', ns: NS, limit: 9, prefix: long }).ids).toEqual([]);
  const segments = { kind: 'segments', ns: NS, prefix: '', delimiter: '/', limit: 9 } as const;
  expect(evaluateRead(store, { ...segments, prefix: long })).toEqual({ kind: 'page', objects: [] });
  for (const request of [segments, query()]) {
    const cursor = encodeCursor(request, Buffer.from(long));
    expect(evaluateRead(store, { ...request, cursor })).toMatchObject({ code: 'invalid_request' });
  }
});

describe('a count', () => {
  const count = (more: Partial<QueryRequest> = {}): unknown =>
    evaluateRead(store, { kind: 'count', ns: NS, query: query(more) });

  it('is the number of live matching objects, whatever the limit of the query', () => {
    expect(count()).toEqual({ kind: 'count', count: 0 });
    for (const id of ['a', 'b', 'c']) write(put(id, '{"n":1}', { k: id === 'c' ? 'w' : 'v' }));
    expect(count()).toEqual({ kind: 'count', count: 3 });
    expect(count({ tags: { k: 'v' }, order: '-commit_seq', limit: 1 })).toEqual({ kind: 'count', count: 2 });
    const where = [{ text: '$.n', path: ['n'], operator: 'eq', value: 1 }] as const;
    expect(count({ where, ids: { gt: 'a' } })).toEqual({ kind: 'count', count: 2 });
  });

  it('leaves out objects that have expired but are not removed yet', () => {
    write({ ...put('x'), ttlSeconds: 10 } as Operation, put('y'));
    expect(count()).toEqual({ kind: 'count', count: 2 });
    writeAt(NOW_MS + 10_000, { op: 'delete', id: 'none' });
    expect(count()).toEqual({ kind: 'count', count: 1 });
  });

  it('reads only the index for one tag or type, page by page, and leaves out expired objects', () => {
    const ids = Array.from({ length: 21_000 }, (_, at) => at);
    const [isTagged, expires] = [(at: number) => at % 30 !== 0, (at: number) => at % 25 === 0];
    const idOf = (at: number): string => String(at).padStart(5, '0');
    const puts = ids.map((at) => ({
      ...put(idOf(at), 'null', { k: isTagged(at) ? 'v' : 'w' }),
      ttlSeconds: expires(at) ? 10 : undefined,
    }));
    write(...puts);
    writeAt(NOW_MS + 10_000, { op: 'delete', id: 'none' });
    const reads = jest.spyOn(store, 'get');
    const pages = (more: Partial<QueryRequest>): number[] => {
      const { count: found, nextCursor } = count(more) as { count: number; nextCursor?: string };
      return [found, ...(nextCursor === undefined ? [] : pages({ ...more, cursor: nextCursor }))];
    };
    const live = ids.filter((at) => !expires(at));
    const [first = 0, second = 0] = pages({ tags: { k: 'v' } });
    expect([first + second, second > 0]).toEqual([live.filter(isTagged).length, true]);
    expect(pages({ type: 'object' })).toEqual([19_200, 960]);
    expect(pages({ type: 'object', ids: { gt: '00025', lte: '00075' } })).toEqual([48]);
    expect(pages({ type: 'object', ids: { gt: 'b', lt: 'a' } })).toEqual([0]);
    expect(pages({ tags: { k: 'none' } })).toEqual([0]);
    expect(reads.mock.calls.filter(([key]) => key[0] === Table.heads)).toEqual([]);
    expect(pages({ type: 'other', tags: { k: 'w' } })).toEqual([0]);
    expect(count({ type: 'object', cursor: 'wrong' })).toMatchObject({ kind: 'rejected' });
  });
});

describe('objects by their ids', () => {
  const get = (...ids: string[]) => evaluateRead(store, { kind: 'objects', ns: NS, ids });

  it('are returned in the requested order, with null for those that do not exist', () => {
    write(put('a'), put('b'));
    const outcome = get('b', 'none', 'a', 'b');
    const texts = outcome.kind === 'page' ? outcome.objects.map((json) => Buffer.from(json).toString()) : [];
    expect(texts.map((text) => (JSON.parse(text) as { id: string } | null)?.id)).toEqual([
      'b',
      undefined,
      'a',
      'b',
    ]);
  });

  it('are rejected if they exceed a page', () => {
    write(put('a', JSON.stringify('x'.repeat(LIMITS.pageBytes))));
    expect(get('a')).toMatchObject({ kind: 'page' });
    expect(get('a', 'a')).toMatchObject({
      code: 'payload_too_large',
      extras: { limit_bytes: LIMITS.pageBytes },
    });
  });
});

describe('segments', () => {
  const segments = (prefix: string, delimiter = '/', limit = 2): string[] => {
    const found: string[] = [];
    let cursor: string | undefined;
    do {
      const request = { kind: 'segments', ns: NS, prefix, delimiter, limit } as const;
      const outcome = evaluateRead(store, { ...request, ...(cursor !== undefined && { cursor }) });
      if (outcome.kind !== 'page') throw new Error(JSON.stringify(outcome));
      found.push(...outcome.objects.map((json) => JSON.parse(Buffer.from(json).toString()) as string));
      cursor = outcome.nextCursor;
    } while (cursor !== undefined);
    return found;
  };

  it('are listed once each, although other ids sort between their ids', () => {
    write(...['a', 'a!x', 'a/1', 'a/2/3', 'b/1', 'b/2', 'c', 'ü/1'].map((id) => put(id)));
    expect(segments('')).toEqual(['a', 'a!x', 'b', 'c', 'ü']);
    expect(segments('a/')).toEqual(['1', '2']);
    expect(segments('', '/2')).toEqual(['a', 'a!x', 'a/1', 'b/1', 'b', 'c', 'ü/1']);
    expect(segments('none')).toEqual([]);
  });

  it('are those of live objects, and equal a scan of all ids', () => {
    write({ ...put('gone'), ttlSeconds: 1 } as Operation, { ...put('old/1'), ttlSeconds: 1 } as Operation);
    writeAt(NOW_MS + 1_000, put('old/2'));
    expect(segments('')).toEqual(['old']);
    const id = fc.array(fc.constantFrom('a', 'b', '/', '!', 'é'), { minLength: 1, maxLength: 6 });
    fc.assert(
      fc.property(fc.array(id, { maxLength: 12 }), fc.constantFrom('', 'a', 'a/'), (ids, prefix) => {
        store = new MemoryStateStore();
        const texts = [...new Set(ids.map((characters) => characters.join('')))];
        if (texts.length > 0) write(...texts.map((text) => put(text)));
        const rests = texts.filter((text) => text.startsWith(prefix) && text !== prefix);
        const expected = new Set(rests.map((text) => text.slice(prefix.length).split('/')[0]));
        expect(segments(prefix).sort()).toEqual([...expected].sort());
      }),
      propertyRuns(5, 300),
    );
  });
});

/**
 * Goal: a read never contradicts an earlier write about expiry. Method: each kind of read, before and after a write.
 */
describe('an object with a TTL', () => {
  const isFound = (): boolean[] => {
    const scan = openScan(store, NS, {});
    const dump = openDump(store, { ns: NS });
    const found = [
      evaluateRead(store, { kind: 'get', ns: NS, id: 'x' }).kind === 'object',
      evaluateRead(store, { kind: 'get', ns: NS, id: 'x', at: { timeMs: NOW_MS + 60_000 } }).kind ===
        'object',
      page({ kind: 'list', ns: NS, limit: 9 }).ids.length > 0,
      page(query()).ids.length > 0,
      scan.next(1).length > 0,
      dump.next(1).length > 0,
    ];
    scan.close();
    dump.close();
    return found;
  };

  it('expires for reads at the same time as for writes', () => {
    write({ ...put('x'), ttlSeconds: 10 } as Operation);
    expect(writeAt(NOW_MS + 9_999, { ...put('x'), ifNoneMatch: true })).toBe('precondition_failed');
    expect(isFound()).toEqual(Array(6).fill(true));
    expect(writeAt(NOW_MS + 10_000, { op: 'delete', id: 'x' })).toBe('not_found');
    expect(isFound()).toEqual(Array(6).fill(false));
  });
});

describe('fields', () => {
  const bodyOf = (text: string): string => /"body":(.*),"tags":/.exec(text)?.[1] ?? '';

  it('select top-level keys and preserve the text of their values', () => {
    const body =
      '{"a":1.0,"b":{"a":[1,{"c":"]}"}]},"__proto__":{"x":"\\"}"},"q\\"":"\\\\","d":12345678901234567890}';
    write(put('o', body));
    const project = (...fields: string[]): string => bodyOf(page(query({ fields })).texts[0] as string);
    expect(project('a')).toBe('{"a":1.0}');
    expect(project('d', 'b')).toBe('{"b":{"a":[1,{"c":"]}"}]},"d":12345678901234567890}');
    expect(project('__proto__', 'q"')).toBe('{"__proto__":{"x":"\\"}"},"q\\"":"\\\\"}');
    expect(project('c', 'constructor')).toBe('{}');
    expect(project('a', 'b', '__proto__', 'q"', 'd')).toBe(body);
  });

  it('do not change a body without keys', () => {
    for (const body of ['[{"a":1}]', '"a"', 'null', '{}']) {
      write(put('o', body));
      expect(bodyOf(page(query({ fields: ['a'] })).texts[0] as string)).toBe(body);
    }
  });

  it('select the same keys as a JSON parser, for any object', () => {
    fc.assert(
      fc.property(fc.dictionary(fc.string({ unit: 'binary' }), fc.jsonValue({ maxDepth: 3 })), (body) => {
        write(put('o', JSON.stringify(body)));
        const fields = Object.keys(body).filter((_key, index) => index % 2 === 0);
        const found = JSON.parse(bodyOf(page(query({ fields })).texts[0] as string)) as Record<
          string,
          unknown
        >;
        expect(JSON.stringify(found)).toBe(
          JSON.stringify(Object.fromEntries(Object.entries(body).filter(([key]) => fields.includes(key)))),
        );
      }),
      { seed: 11 },
    );
  });
});

/**
 * Goal: a forged cursor is rejected or treated as a position; it never breaks a read. Method: random bytes, in every
 * order.
 */
test('forged cursors do not break reads', () => {
  for (const id of ['a', 'b']) write(put(id), put(`${id}2`));
  const requests = [
    { kind: 'list', ns: NS, limit: 9 },
    { kind: 'history', ns: NS, id: 'a', limit: 9 },
    { kind: 'segments', ns: NS, prefix: 'a', delimiter: '/', limit: 9 },
    ...QUERY_ORDERS.map((order) => query({ order })),
  ] as const;
  const sequence = fc
    .bigInt({ min: 0n, max: 2n ** 64n - 1n })
    .map((value) => Buffer.from(value.toString(16).padStart(16, '0'), 'hex'));
  fc.assert(
    fc.property(fc.constantFrom(...requests), fc.oneof(fc.uint8Array(), sequence), (request, position) => {
      const cursor = encodeCursor(request, position);
      expect(['page', 'rejected']).toContain(evaluateRead(store, { ...request, cursor }).kind);
    }),
    propertyRuns(3, 500),
  );
  const beyond = encodeCursor(requests[1], Buffer.from('0020000000000000', 'hex'));
  expect(evaluateRead(store, { ...requests[1], cursor: beyond })).toMatchObject({
    code: 'invalid_request',
  });
});

describe('a scan', () => {
  it('returns the state as of its opening, page by page', () => {
    for (const id of ['a', 'b', 'c']) write(put(id));
    const scan = openScan(store, NS, {});
    expect(scan.next(1).map(({ id }) => id)).toEqual(['a']);
    write({ op: 'delete', id: 'b' });
    write(put('c', '2'));
    expect(scan.next(1e6).map(({ id, commitSeq }) => [id, commitSeq])).toEqual([
      ['b', 2],
      ['c', 3],
    ]);
    expect(scan.next(1)).toEqual([]);
    expect(scan.position).toBe(3);
    scan.close();
  });

  it('reads only the smallest index of its type and tags, as of its opening', () => {
    const run = (id: string, status: string): Operation => put(id, 'null', { status });
    for (const id of ['a', 'c', 'd', 'f']) write(run(id, 'done'));
    write(run('b', 'waiting'), run('e', 'waiting'));
    const scan = openScan(store, NS, { type: 'object', tags: { status: 'waiting' } });
    write({ op: 'delete', id: 'b' }, run('c', 'waiting'), run('e', 'done'));
    const pages = [1, 2, 3].map(() => scan.next(1).map(({ id, commitSeq }) => [id, commitSeq]));
    expect([pages, scan.exhausted]).toEqual([[[['b', 5]], [['e', 5]], []], true]);
    scan.close();
  });

  it('pauses if few objects match, and reports when it has read all', () => {
    for (const id of ['a', 'b', 'c', 'd']) write(put(id));
    const where = [{ text: '$.status', path: ['status'], operator: 'eq', value: 'open' }] as const;
    const scan = openScan(store, NS, { where });
    const pages = [1, 2, 3, 4, 5].map(() => [scan.next(1).length, scan.exhausted]);
    expect(pages).toEqual([...Array<unknown>(4).fill([0, false]), [0, true]]);
    scan.close();
  });
});

/** Goal: no page reads more than a few large objects, even if few match. Method: all pages over objects of 2 MiB. */
describe('a page over large objects', () => {
  const large = JSON.stringify({ text: 'x'.repeat(LIMITS.pageBytes / 2) });
  const pages = (request: Partial<QueryRequest>): string[][] => {
    const found: string[][] = [];
    let cursor: string | undefined;
    do {
      const next = page(query({ limit: 100, ...request, ...(cursor !== undefined && { cursor }) }));
      found.push(next.ids);
      cursor = next.nextCursor;
    } while (cursor !== undefined);
    return found;
  };

  it('ends early, with a cursor, if the requested field is missing', () => {
    for (const id of ['a', 'b', 'c', 'd', 'e']) write(put(id, large));
    write(put('f', '{"status":"open"}'));
    const where = [{ text: '$.status', path: ['status'], operator: 'eq', value: 'open' }] as const;
    expect(pages({ where })).toEqual([[], [], ['f']]);
  });

  it('ends early if it returns only a small part of the bodies', () => {
    for (const id of ['a', 'b', 'c', 'd', 'e']) write(put(id, large));
    expect(pages({ fields: [] })).toEqual([['a', 'b', 'c', 'd'], ['e']]);
  });

  it('ends early if it skips old versions', () => {
    for (let version = 0; version < 3; version++) for (const id of ['a', 'b']) write(put(id, large));
    expect(pages({ order: 'commit_seq', fields: [] })).toEqual([[], ['a', 'b']]);
  });
});
