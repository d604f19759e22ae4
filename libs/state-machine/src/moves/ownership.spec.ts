/**
 * Goal: a namespace that moves between groups arrives unchanged and leaves no rows behind. Method: two states, real
 * commands.
 */
import { encodeCommand, encodeUtf8 } from '#codec';
import type {
  Applied,
  Command,
  CommitSeq,
  LogIndex,
  Operation,
  RowPlace,
  OwnershipState,
  Term,
} from '#contracts';
import { MemoryStateStore, sha256 } from '#testkit';
import { ApplyBatch } from '../apply-batch';
import { firstRowFrom } from './apply-drop-namespace';
import { readApplied } from '../rows/counters';
import { evaluateRead } from '../evaluate-read';
import { expiryKeyOf } from './expiring-rows';
import { ExpiryKind, NO_VALUE, Table } from '../store/format';
import { idempotencyRecordKey, namespacePrefix, prefixRange, tableRange } from '../store/keys';
import { type PagePlace, decodeRows, exportRows } from './portable-rows';
import { type DumpScope, openDump } from '../snapshots/open-dump';
import { parseWhere } from '../where/where';
import { nextExpiryMs } from '../retention/next-expiry';
import { firstAvailable, oldestCommit, readChanges } from '../history/read-changes';
import { readOwnerships } from '../rows/ownerships';
import { TouchedRows, exportPlaces, readBack } from './touched-rows';
import { readNamespace } from '../rows/namespaces';

const NS = 'agent://moves';
const OTHER = 'agent://stays';
const START_MS = Date.UTC(2026, 10, 23, 9);

/** Tracks the writes to a store, as the replica does during a move. */
const trackers = new Map<MemoryStateStore, TouchedRows>();

function run(store: MemoryStateStore, command: Command, tsMs = START_MS): Applied {
  const batch = new ApplyBatch(store, sha256);
  const index = (readApplied(store).appliedIndex + 1) as LogIndex;
  const applied = batch.apply(index, 2 as Term, encodeCommand(command, tsMs));
  const writes = batch.finish();
  store.write(writes);
  trackers.get(store)?.wrote(writes);
  return applied;
}

function put(id: string, more: Partial<Extract<Operation, { op: 'put' }>> = {}): Operation {
  return { op: 'put', id, type: 'object', bodyJson: '{"a":1}', tags: { t: id }, parents: [], ...more };
}

function write(store: MemoryStateStore, ns: string, ...operations: readonly Operation[]): void {
  expect(run(store, { kind: 'write', ns, operations }).outcome.kind).toBe('done');
}

function setOwnership(store: MemoryStateStore, state: OwnershipState, generation = 1, seqFloor = 0): string {
  return run(store, { kind: 'ownership', ns: NS, generation, state, seqFloor: seqFloor as CommitSeq }).outcome
    .kind;
}

/** Returns a query that uses an index, its plan, and the state of the index. */
function indexed(store: MemoryStateStore): unknown {
  const parsed = parseWhere({ '$.a': { gte: 1 } });
  const where = parsed.kind === 'where' ? parsed.conditions : [];
  const query = { kind: 'query', ns: NS, order: 'id', limit: 1_000, where } as const;
  return [
    evaluateRead(store, query),
    evaluateRead(store, { kind: 'explain', ns: NS, query }),
    evaluateRead(store, { kind: 'indexes', ns: NS }),
  ];
}

/**
 * Creates two groups. The first has two namespaces with rows in every table; the second has commit positions of its
 * own.
 */
function twoGroups(): { from: MemoryStateStore; to: MemoryStateStore } {
  const from = new MemoryStateStore();
  run(from, { kind: 'indexes', ns: NS, paths: ['$.a'] });
  for (let at = 0; at < 30; at++) {
    write(from, NS, put(`o-${at % 20}`, at % 3 === 0 ? { ttlSeconds: 60 + at } : {}));
    write(from, OTHER, put(`o-${at % 7}`));
  }
  write(from, NS, { op: 'delete', id: 'o-4' }, put('late', { type: 'task' }));
  const idempotency = { key: 'once', fingerprint: 'f' };
  run(from, { kind: 'write', ns: NS, operations: [put('kept')], idempotency });
  run(from, { kind: 'lease', ns: NS, action: 'acquire', key: 'l', owner: 'w', ttlMs: 60_000 });
  run(from, { kind: 'compact', retentionMs: 1e9, retentionCommits: 40, limit: 1_000 });
  // Moves one complete index, and one whose build continues in the other group.
  run(from, { kind: 'indexes', ns: NS, paths: ['$.a', '$'] });
  run(from, { kind: 'build', ns: NS, limit: 7, limitBytes: 1e6 });
  const to = new MemoryStateStore();
  write(to, OTHER, put('other'));
  run(to, { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 1_000 }, START_MS + 5);
  return { from, to };
}

function copy(from: MemoryStateStore, to: MemoryStateStore, pageBytes: number): number {
  let after: PagePlace | undefined;
  let pages = 0;
  do {
    const { rows, next } = exportRows(from, NS, after, pageBytes);
    expect(run(to, { kind: 'import', ns: NS, generation: 1, rows }).outcome.kind).toBe('done');
    after = next;
    pages += 1;
  } while (after !== undefined);
  return pages;
}

function readAll(store: MemoryStateStore, ns = NS): unknown {
  const page = (request: object): unknown =>
    evaluateRead(store, { kind: 'query', ns, order: 'id', limit: 1_000, ...request });
  return [
    page({}),
    page({ order: '-commit_seq' }),
    page({ type: 'task' }),
    page({ tags: { t: 'o-3' } }),
    readChanges(store, ns, 1 as CommitSeq, 1e9).batches,
    firstAvailable(store, ns),
  ];
}

const rowsOf = (store: MemoryStateStore): string[] =>
  [...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) })].map(([key, value]) =>
    Buffer.concat([key, value]).toString('latin1'),
  );

test('a row that exceeds the size of a log entry is moved in pieces', () => {
  const { from, to } = twoGroups();
  const key = idempotencyRecordKey(readNamespace(from, NS)?.number ?? 0, encodeUtf8('large'));
  const value = new Uint8Array(30_000_000).map((_, at) => at);
  from.write({ puts: [[key, value]], deletes: [] });
  setOwnership(from, 'frozen');
  setOwnership(to, 'loading');
  let after: PagePlace | undefined;
  let largest = 0;
  do {
    const { rows, next } = exportRows(from, NS, after, 1_000);
    // Importing a page twice, for example after a lost response, changes nothing.
    for (let sent = 0; sent < 2; sent++) run(to, { kind: 'import', ns: NS, generation: 1, rows });
    expect(sha256(readBack(to, NS, rows))).toBe(sha256(rows));
    largest = Math.max(largest, rows.length);
    after = next;
  } while (after !== undefined);
  expect(largest).toBeLessThan(13_000_000);
  const arrived = to.get(idempotencyRecordKey(readNamespace(to, NS)?.number ?? 0, encodeUtf8('large')));
  expect(sha256(arrived ?? NO_VALUE)).toBe(sha256(value));
});

test.each([1, 300, 1e9])(
  'a moved namespace keeps its objects, indexes, history and expiry, with pages of %d bytes',
  (pageBytes) => {
    const { from, to } = twoGroups();
    expect(setOwnership(from, 'frozen')).toBe('done');
    expect(setOwnership(to, 'loading')).toBe('done');
    const pages = copy(from, to, pageBytes);
    expect(pages > 1).toBe(pageBytes < 1_000);
    expect(exportRows(to, NS, undefined, 1e9)).toEqual(exportRows(from, NS, undefined, 1e9));
    expect(readAll(to)).toEqual(readAll(from));
    expect(indexed(to)).toEqual(indexed(from));
    expect(indexed(to)).toMatchObject([
      { kind: 'page' },
      { plan: { index: 'field $.a', rowsReturned: 21 } },
      { ready: ['$.a'], building: ['$'] },
    ]);

    const { commitSeq } = readApplied(from);
    expect(setOwnership(to, 'owned', 1, commitSeq)).toBe('done');
    const idempotency = { key: 'once', fingerprint: 'f' };
    const again = run(to, { kind: 'write', ns: NS, operations: [put('kept')], idempotency });
    expect(again.outcome).toMatchObject({ kind: 'done', replayed: true });
    const taken = run(to, { kind: 'lease', ns: NS, action: 'acquire', key: 'l', owner: 'x', ttlMs: 60_000 });
    expect(taken.outcome).toMatchObject({ kind: 'rejected', code: 'lease_held' });
    const rowsBefore = [...to.scan(tableRange(Table.fieldIndex))].length;
    expect(rowsBefore).toBe(21 + 7);
    for (let step = 0; step < 3; step++) run(to, { kind: 'build', ns: NS, limit: 7, limitBytes: 1e6 });
    expect([...to.scan(tableRange(Table.fieldIndex))].length).toBe(2 * 21);
    const applied = run(to, { kind: 'write', ns: NS, operations: [put('new')] });
    expect(applied.outcome).toMatchObject({ kind: 'done', commitSeq: commitSeq + 1 });
    // Expiry and compaction include the imported rows.
    const expired = run(to, { kind: 'expire', limit: 1_000 }, START_MS + 86_400_000);
    expect(expired.changes.find(({ ns }) => ns === NS)?.events.length).toBe(5);
    run(to, { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 10_000 }, START_MS + 1e9);
    expect(readChanges(to, NS, 1 as CommitSeq, 1e9).batches).toEqual([]);
  },
);

test.each([200, 2_000, 1e9])(
  'a namespace that changes while it is copied arrives unchanged, with pages of %d bytes',
  (pageBytes) => {
    const { from, to } = twoGroups();
    const touched = new TouchedRows(readNamespace(from, NS)!.number);
    trackers.set(from, touched);
    setOwnership(to, 'loading');
    const take = (rows: Uint8Array): void => {
      expect(run(to, { kind: 'import', ns: NS, generation: 1, rows }).outcome.kind).toBe('done');
      expect(readBack(to, NS, rows)).toEqual(rows);
    };
    let after: RowPlace | undefined;
    let at = 0;
    const change = (): void => {
      at += 1;
      write(from, NS, put(`o-${at % 23}`, at % 4 === 0 ? { ttlSeconds: 9 + at } : { type: 'task' }));
      write(from, OTHER, put(`o-${at % 5}`));
      if (at % 6 === 0) write(from, NS, { op: 'delete', id: `o-${at % 23}` });
      const key = `l-${at % 3}`;
      run(from, { kind: 'lease', ns: NS, action: 'acquire', key, owner: `w-${key}`, ttlMs: 1_000 });
      run(from, { kind: 'expire', limit: 3 }, START_MS + at * 1_000);
      run(from, { kind: 'compact', retentionMs: 1e9, retentionCommits: 30, limit: 10 });
      const idempotency = { key: `k-${at}`, fingerprint: 'f' };
      run(from, { kind: 'write', ns: NS, operations: [put('kept')], idempotency });
    };
    do {
      const page = exportRows(from, NS, after, pageBytes);
      take(page.rows);
      if (at < 40) change();
      after = page.next;
    } while (after !== undefined);
    for (let round = 0; round < 3; round++) {
      if (round === 2) setOwnership(from, 'frozen');
      const places = touched.take();
      let next = 0;
      do {
        const page = exportPlaces(from, NS, places, { from: next, maxBytes: pageBytes });
        take(page.rows);
        if (round < 2) change();
        next = page.next;
      } while (next > 0 && next < places.length);
      if (next > 0) take(exportPlaces(from, NS, places, { from: next, maxBytes: 1e9 }).rows);
    }
    expect(exportRows(to, NS, undefined, 1e9)).toEqual(exportRows(from, NS, undefined, 1e9));
    expect(readAll(to)).toEqual(readAll(from));
    // Erasing the copy also removes its rows completely.
    while (run(to, { kind: 'dropNamespace', ns: NS, limit: 50 }).outcome.kind === 'done') {
      if (readNamespace(to, NS) === undefined) break;
    }
    expect(rowsOf(to).filter((row) => row.includes('o-1') && row.includes(NS))).toEqual([]);
    trackers.clear();
  },
);

test('a namespace is erased completely, in steps, and other namespaces are unchanged', () => {
  const { from } = twoGroups();
  const others = readAll(from, OTHER);
  setOwnership(from, 'frozen');
  expect(run(from, { kind: 'dropNamespace', ns: NS, limit: 10 }).outcome).toMatchObject({ kind: 'rejected' });
  setOwnership(from, 'released');
  let steps = 0;
  for (let left = true; left; steps++) {
    const { outcome } = run(from, { kind: 'dropNamespace', ns: NS, limit: 10 });
    if (outcome.kind !== 'done') throw new Error(outcome.detail);
    left = outcome.results.length > 0;
    // Expiry works while the namespace is being erased.
    run(from, { kind: 'expire', limit: 2 }, START_MS + 61_000);
  }
  expect(steps).toBeGreaterThan(5);
  expect(rowsOf(from).filter((row) => row.includes('o-1') && row.includes(NS))).toEqual([]);
  expect(rowsOf(from).filter((row) => row.includes(NS)).length).toBe(1);
  expect(readAll(from, OTHER)).toEqual(others);
  expect(exportRows(from, NS, undefined, 1e9)).toEqual({ rows: new Uint8Array(0), next: undefined });
});

test('erasing continues at the first remaining row, and the namespace exists until all rows are removed', () => {
  const { from } = twoGroups();
  setOwnership(from, 'released');
  const erase = (place: RowPlace | undefined): boolean => {
    const command = {
      kind: 'dropNamespace',
      ns: NS,
      limit: 10,
      ...(place === undefined ? {} : { from: place }),
    } as const;
    const { outcome } = run(from, command);
    if (outcome.kind !== 'done') throw new Error(outcome.detail);
    return outcome.results.length > 0;
  };
  let place: RowPlace | undefined = { table: Table.changes, rest: new Uint8Array(0) };
  let steps = 0;
  while (place !== undefined) {
    expect(erase(place)).toBe(true);
    place = firstRowFrom(from, NS, place);
    steps += 1;
  }
  expect(steps).toBeGreaterThan(3);
  // Rows before this place still exist. They are removed once no row is left after it.
  expect(firstRowFrom(from, NS, undefined)).toMatchObject({ table: Table.heads });
  const last = { table: Table.recordOrder, rest: new Uint8Array(0) };
  for (steps = 0; erase(last);) steps += 1;
  expect(steps).toBeGreaterThan(0);
  expect(firstRowFrom(from, NS, undefined)).toBeUndefined();
  expect(readNamespace(from, NS)).toBeUndefined();
  expect(rowsOf(from).filter((row) => row.includes('o-1') && row.includes(NS))).toEqual([]);
});

test('every page of an export visits a limited number of rows, even if few of them have a time to live', () => {
  const { from } = twoGroups();
  const number = readNamespace(from, NS)?.number ?? 0;
  const [key, value] = [...from.scan(prefixRange(namespacePrefix(Table.heads, number)))].find(
    ([, head]) => expiryKeyOf(ExpiryKind.object, number, { rest: NO_VALUE, value: head }) === undefined,
  )!;
  const puts = Array.from({ length: 10_000 }, (_, at): [Uint8Array, Uint8Array] => {
    const id = Buffer.from(`many-${String(at).padStart(5, '0')}`);
    return [Buffer.concat([key.subarray(0, 5), id]), value];
  });
  from.write({ puts, deletes: [] });
  let pages = 0;
  let rows = 0;
  const expiring = new Set<string>();
  let after: RowPlace | undefined;
  do {
    const page = exportRows(from, NS, after, 1e9);
    for (const row of decodeRows(page.rows)) {
      rows += 1;
      if (row.table === Table.expiryIndex) expiring.add(Buffer.from(row.rest).toString('hex'));
    }
    after = page.next;
    pages += 1;
  } while (after !== undefined);
  // Two kinds of rows depend on each object: its expiry and its start time.
  expect(pages).toBe(5);
  expect(rows).toBeGreaterThan(10_000);
  expect(expiring.size).toBeGreaterThan(0);
});

test('a dump skips namespaces that the group no longer serves', () => {
  const { from } = twoGroups();
  const dumped = (scope: DumpScope): string => {
    const dump = openDump(from, scope);
    const objects = dump.next(1e9).map((json) => Buffer.from(json).toString());
    dump.close();
    return objects.join('\n');
  };
  expect(dumped({})).toContain(NS);
  const isServed = (ns: string): boolean => ns !== NS;
  expect(dumped({ isServed })).toContain(OTHER);
  expect(dumped({ isServed })).not.toContain(NS);
  expect(dumped({ ns: NS, isServed })).toBe('');
});

describe('expiry and compaction of served namespaces only', () => {
  const LATER_MS = START_MS + 2 * 86_400_000;
  const maintain = (store: MemoryStateStore, scope: { readonly servedOnly?: true }): Applied => {
    run(store, { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 10_000, ...scope }, LATER_MS);
    return run(store, { kind: 'expire', limit: 1_000, ...scope }, LATER_MS);
  };

  it('do not change a namespace that is moving away, and catch up if the move is canceled', () => {
    const { from } = twoGroups();
    write(from, OTHER, put('short-lived', { ttlSeconds: 5 }));
    setOwnership(from, 'frozen');
    const before = exportRows(from, NS, undefined, 1e9);
    expect(maintain(from, { servedOnly: true }).changes.map(({ ns }) => ns)).toEqual([OTHER]);
    expect(exportRows(from, NS, undefined, 1e9)).toEqual(before);
    // Later commands don't visit the skipped rows again.
    run(
      from,
      { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 10_000, servedOnly: true },
      LATER_MS,
    );
    expect([nextExpiryMs(from), oldestCommit(from)]).toEqual([undefined, undefined]);

    expect(setOwnership(from, 'owned', 3)).toBe('done');
    expect(maintain(from, {}).changes.map(({ ns, events }) => [ns, events.length])).toEqual([[NS, 5]]);
    maintain(from, {});
    expect(readChanges(from, NS, 1 as CommitSeq, 1e9).batches).toEqual([]);
  });

  it('skip many rows with the same time in few steps', () => {
    const store = new MemoryStateStore();
    for (let batch = 0; batch < 40; batch++) {
      const ids = Array.from({ length: 128 }, (_, at) => `o-${batch}-${at}`);
      write(store, NS, ...ids.map((id) => put(id, { ttlSeconds: 5 })));
    }
    write(store, OTHER, put('short-lived', { ttlSeconds: 6 }));
    setOwnership(store, 'frozen');
    const expire = { kind: 'expire', limit: 10, servedOnly: true } as const;
    const steps = [1, 2].map(() => run(store, expire, LATER_MS).changes.length);
    expect(steps).toEqual([0, 1]);
  });
});

describe('an ownership', () => {
  it('can be served again after a canceled move, unless another group already serves it', () => {
    const { from } = twoGroups();
    expect([
      setOwnership(from, 'frozen', 1),
      setOwnership(from, 'owned', 2),
      setOwnership(from, 'owned', 2),
    ]).toEqual(['done', 'done', 'done']);
    // Delayed steps of the canceled move have no effect.
    expect([setOwnership(from, 'frozen', 1), setOwnership(from, 'released', 1)]).toEqual([
      'rejected',
      'rejected',
    ]);
    expect([
      setOwnership(from, 'frozen', 3),
      setOwnership(from, 'released', 3),
      setOwnership(from, 'owned', 4),
    ]).toEqual(['done', 'done', 'rejected']);
    expect(readOwnerships(from).get(NS)).toEqual({ generation: 3, state: 'released' });
  });

  it('changes in one direction within a generation, and rejects older generations', () => {
    const { from, to } = twoGroups();
    expect([setOwnership(from, 'frozen', 2), setOwnership(from, 'frozen', 1)]).toEqual(['done', 'rejected']);
    expect([setOwnership(from, 'released', 2), setOwnership(from, 'frozen', 2)]).toEqual(['done', 'done']);
    expect(readOwnerships(from).get(NS)).toEqual({ generation: 2, state: 'released' });
    expect(setOwnership(from, 'loading', 2)).toBe('rejected');

    expect(run(to, { kind: 'import', ns: NS, generation: 1, rows: new Uint8Array(0) }).outcome.kind).toBe(
      'rejected',
    );
    expect([
      setOwnership(to, 'loading'),
      setOwnership(to, 'loading'),
      setOwnership(to, 'owned'),
      setOwnership(to, 'loading'),
    ]).toEqual(['done', 'done', 'done', 'done']);
    expect(readOwnerships(to).get(NS)).toEqual({ generation: 1, state: 'owned' });
  });

  it('is not loaded while rows from an earlier placement remain', () => {
    const { from } = twoGroups();
    setOwnership(from, 'frozen', 1);
    setOwnership(from, 'released', 1);
    expect(setOwnership(from, 'loading', 2)).toBe('rejected');
    while (readApplied(from).appliedIndex < 1_000) {
      const { outcome } = run(from, { kind: 'dropNamespace', ns: NS, limit: 1_000 });
      if (outcome.kind === 'done' && outcome.results.length === 0) break;
    }
    expect(setOwnership(from, 'loading', 2)).toBe('done');
  });
});
