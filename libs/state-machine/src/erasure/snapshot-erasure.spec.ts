/**
 * Goal: an erasure removes the same versions from an earlier snapshot as from the current state, and changes nothing else.
 * Method: a copy of the state at a random point of a random history, and a search of all its rows.
 */
import fc from 'fast-check';
import { decodeUtf8 } from '#codec';
import { type Command, commitSeq, type Operation, ReplacedDetail } from '#contracts';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import {
  evaluateRead,
  exportRows,
  nextRowErasure,
  readApplied,
  readChanges,
  readErasures,
  readMarks,
  readNamespace,
  SnapshotErasure,
  stateDigest,
} from '..';

const [ns, OTHER] = ['agent://demo', 'agent://other'];
const IDS = ['a', 'ab', 'b'];
const SECRET = 'SECRET';
const filter = { tags: { user: SECRET } };
const ALL = { gte: Uint8Array.of(0), lt: Uint8Array.of(0xfe) };

const run = (store: MemoryStateStore, command: Command) =>
  applyNext(store, command, 1_700_000_000_000).outcome;
const put = (id: string, user: string): Operation => ({
  op: 'put',
  id,
  type: 'object',
  parents: [],
  bodyJson: JSON.stringify({ user }),
  tags: { user },
});
const allRows = (store: MemoryStateStore): string =>
  Buffer.concat([...store.scan(ALL)].flat()).toString('latin1');

function write(store: MemoryStateStore, name: string, operation: Operation): void {
  const idempotency = { key: `key-${readApplied(store).appliedIndex}`, fingerprint: '' };
  run(store, { kind: 'write', ns: name, operations: [operation], countsHistory: true, idempotency });
}

function copyOf(store: MemoryStateStore): MemoryStateStore {
  const copy = new MemoryStateStore();
  copy.write({ puts: [...store.scan(ALL)], deletes: [] });
  return copy;
}

function historyOf(store: MemoryStateStore, id: string): readonly string[] {
  const page = evaluateRead(store, { kind: 'history', ns, id, limit: 1e3 });
  return page.kind === 'page' ? page.objects.map((json) => decodeUtf8(json)) : [];
}

function started(): MemoryStateStore {
  const store = new MemoryStateStore();
  write(store, OTHER, put('a', 'of another namespace'));
  run(store, { kind: 'indexes', ns, paths: ['$.user'] });
  write(store, ns, put('first', 'x'));
  return store;
}

/** Runs the erasure until it waits for the snapshots, and returns a function that applies it to one. */
function erase(
  store: MemoryStateStore,
  afterStep = (): unknown => undefined,
): (snapshot: MemoryStateStore) => void {
  const { number } = readNamespace(store, ns)!;
  run(store, { kind: 'erasure', ns, filter, digestsKeys: true });
  const { id } = readErasures(store, number)[0]!;
  while (nextRowErasure(store, number)) {
    run(store, { kind: 'erasureStep', ns, id, limit: 2, limitBytes: 1e6, report: { givenUp: [] } });
    afterStep();
  }
  // A step that arrives late must not remove the marks.
  run(store, { kind: 'erasureStep', ns, id, limit: 1e3, limitBytes: 1e6, report: { givenUp: [] } });
  return (snapshot) => {
    const erasure = new SnapshotErasure(snapshot, ns, sha256);
    erasure.addMarks(readMarks(store, number, '', 1e3));
    Array.from(erasure.run([{ id, filter }]));
  };
}

const operation = fc
  .tuple(fc.constantFrom(...IDS), fc.constantFrom(SECRET, 'x', 'y', undefined))
  .map(([id, user]): Operation => (user ? put(id, user) : { op: 'delete', id }));
const operations = fc.array(operation, { maxLength: 10, size: 'max' });

it('keeps exactly the versions that the current state keeps', () => {
  fc.assert(
    fc.property(operations, operations, (earlier, later) => {
      const store = started();
      for (const one of earlier) write(store, ns, one);
      const [before, snapshot] = [copyOf(store), copyOf(store)];
      for (const one of later) write(store, ns, one);
      const applyTo = erase(store);
      applyTo(snapshot);
      for (const id of [...IDS, 'first'])
        expect(historyOf(snapshot, id)).toEqual(
          historyOf(before, id).filter((one) => historyOf(store, id).includes(one)),
        );
      expect(allRows(snapshot)).not.toContain(SECRET);
      expect(readApplied(snapshot)).toEqual(readApplied(before));
      expect(exportRows(snapshot, OTHER, undefined, 1e6)).toEqual(exportRows(before, OTHER, undefined, 1e6));
      // Throws if a row refers to a removed one.
      readChanges(snapshot, ns, commitSeq(1), 1e9, ReplacedDetail.objects);
      const digest = stateDigest(snapshot, sha256);
      applyTo(snapshot);
      expect(stateDigest(snapshot, sha256)).toBe(digest);
    }),
    { seed: 31, numRuns: 100 },
  );
});

it('finds versions that the current state has compacted', () => {
  const store = started();
  write(store, ns, put('a', SECRET));
  const snapshot = copyOf(store);
  write(store, ns, put('a', 'x'));
  run(store, { kind: 'compact', retentionMs: 1, retentionCommits: 0, limit: 1e3 });
  erase(store)(snapshot);
  expect(allRows(snapshot)).not.toContain(SECRET);
  expect(historyOf(snapshot, 'first')).toHaveLength(1);
});

it('completes an erasure that the snapshot has caught at any step, and removes its filter', () => {
  const store = started();
  for (const id of IDS) for (const user of ['x', SECRET]) write(store, ns, put(id, user));
  const snapshots: MemoryStateStore[] = [];
  erase(store, () => snapshots.push(copyOf(store)));
  expect(snapshots.length).toBeGreaterThan(5);
  for (const snapshot of snapshots) {
    Array.from(new SnapshotErasure(snapshot, ns, sha256).run([]));
    expect(allRows(snapshot)).not.toContain(SECRET);
    expect(readNamespace(snapshot, ns)).toMatchObject({ objects: 1, changes: 1 });
  }
});

it('empties an index that was being dropped', () => {
  const store = started();
  write(store, ns, put('a', SECRET));
  const snapshot = copyOf(store);
  run(snapshot, { kind: 'indexes', ns, paths: [] });
  erase(store)(snapshot);
  expect(allRows(snapshot)).not.toContain(SECRET);
});

it('applies many erasures in few passes', () => {
  const snapshot = started();
  const users = Array.from({ length: 200 }, (_, at) => `${SECRET}-${at}`);
  for (const user of users) write(snapshot, ns, put(user, user));
  const selections = users.map((user, at) => ({
    id: 1_000 + at,
    filter: at % 2 ? { tags: { user } } : { ids: { gte: user, lte: user } },
  }));
  const steps = Array.from(new SnapshotErasure(snapshot, ns, sha256).run(selections));
  expect(steps.length).toBeLessThan(20);
  expect(allRows(snapshot)).not.toContain(SECRET);
  expect(historyOf(snapshot, 'first')).toHaveLength(1);
});
