/** Goal: a deletion by a query deletes the found objects at one position. Method: one example per rule. */
import type { Applied, Operation, QueryRequest, RemoveCommand } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { evaluateRead } from '../evaluate-read';
import { readNamespace } from '../rows/namespaces';

const NS = 'agent://demo';
const NOW_MS = 1_700_000_000_000;

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

function write(...operations: Operation[]): void {
  expect(applyNext(store, { kind: 'write', ns: NS, operations }, NOW_MS).outcome.kind).toBe('done');
}

const put = (id: string, tags: Record<string, string> = {}): Operation => ({
  op: 'put',
  id,
  type: 'object',
  bodyJson: '{"n":1}',
  tags,
  parents: [],
});

function find(query: Partial<QueryRequest> = {}, limit = 10): Pick<RemoveCommand, 'objects' | 'hasMore'> {
  const request = { kind: 'query', ns: NS, order: 'id', limit: 1, ...query } as const;
  const found = evaluateRead(store, { kind: 'matches', ns: NS, query: request, limit, limitBytes: 1e6 });
  if (found.kind !== 'matches') throw new Error(JSON.stringify(found));
  return { objects: found.matches, hasMore: found.nextCursor !== undefined };
}

const remove = (
  found: Pick<RemoveCommand, 'objects' | 'hasMore'>,
  more: Partial<RemoveCommand> = {},
): Applied => applyNext(store, { kind: 'remove', ns: NS, ...found, ...more }, NOW_MS);

it('deletes all objects that were found, at one commit position', () => {
  write(put('a', { k: 'v' }), put('b'), put('c', { k: 'v' }));
  const { outcome, changes } = remove(find({ tags: { k: 'v' } }));
  expect(outcome).toEqual({
    kind: 'done',
    commitSeq: 2,
    results: [{ kind: 'removed', count: 2, hasMore: false }],
  });
  expect(changes).toMatchObject([{ commitSeq: 2, prevCommitSeq: 1, events: [{ id: 'a' }, { id: 'c' }] }]);
  expect(readNamespace(store, NS)).toMatchObject({ objects: 1, commitSeq: 2 });
});

it('keeps objects that have changed since, and reports that more may match', () => {
  write(put('a'), put('b'), put('c'));
  const found = find();
  write(put('a'), { op: 'delete', id: 'b' });
  expect(remove(found).outcome).toMatchObject({ commitSeq: 3, results: [{ count: 1, hasMore: true }] });
  expect(evaluateRead(store, { kind: 'get', ns: NS, id: 'a' }).kind).toBe('object');
});

it('takes no commit position if nothing is left to delete', () => {
  expect(remove(find()).outcome).toMatchObject({ commitSeq: 0, results: [{ count: 0, hasMore: false }] });
  write(put('a'));
  const found = find();
  write({ op: 'delete', id: 'a' });
  const { outcome, changes } = remove(found);
  expect(outcome).toMatchObject({ commitSeq: 2, results: [{ count: 0, hasMore: false }] });
  expect(changes).toEqual([]);
});

it('returns the first result to a retry, although the query finds less by then', () => {
  write(put('a'), put('b'), put('c'));
  const idempotency = { key: 'k', fingerprint: 'f' };
  const first = remove(find({}, 2), { idempotency }).outcome;
  expect(first).toMatchObject({ results: [{ count: 2, hasMore: true }] });
  expect(remove(find({}, 2), { idempotency }).outcome).toEqual({ ...first, replayed: true });
  expect(readNamespace(store, NS)?.objects).toBe(1);
});

it('is rejected without the lease that it requires', () => {
  write(put('a'));
  expect(remove(find(), { fence: { key: 'l', token: 1 } }).outcome).toMatchObject({ code: 'fence_stale' });
  expect(readNamespace(store, NS)?.objects).toBe(1);
});
