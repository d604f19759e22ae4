/**
 * Goal: a claim leases exactly the objects that are free when it is applied, and counts itself. Method: one example per
 * rule, with commands as a leader proposes them.
 */
import type { Applied, ObjectVersion, Command, CommitSeq, PutOperation } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { evaluateRead } from '../evaluate-read';
import { Table } from '../store/format';
import { tableRange } from '../store/keys';
import { nextExpiryMs } from '../retention/next-expiry';
import { FreeObjects } from './free-objects';

const NS = 'agent://demo';
const START_MS = Date.UTC(2026, 10, 23, 9);

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

const run = (command: Command, tsMs = START_MS): Applied => applyNext(store, command, tsMs);
const put = (id: string, more: Partial<PutOperation> = {}, tsMs = START_MS): number => {
  const operation = {
    op: 'put',
    id,
    type: 'task',
    bodyJson: '{"n":1}',
    tags: { k: 'v' },
    parents: ['p'],
  } as const;
  const operations = [{ ...operation, ...more }];
  const { outcome } = run({ kind: 'write', ns: NS, operations, withCreatedAt: true }, tsMs);
  return outcome.kind === 'done' ? outcome.commitSeq : 0;
};
const patch = (id: string, value: object, tsMs = START_MS): Applied => {
  const operation = {
    op: 'patch',
    id,
    format: 'merge',
    patchJson: JSON.stringify(value),
    limitBytes: 99,
  } as const;
  return run({ kind: 'write', ns: NS, operations: [operation], withCreatedAt: true }, tsMs);
};
const free = (tsMs = START_MS): readonly string[] => {
  // Objects are free by the time of the log, which this command advances.
  run({ kind: 'expire', limit: 9 }, tsMs);
  const page = new FreeObjects(NS, {}).page(store, undefined, 99);
  return page.kind === 'page' ? page.ids : [];
};
const candidates = (...ids: string[]): ObjectVersion[] =>
  ids.flatMap((id) => {
    const read = evaluateRead(store, { kind: 'get', ns: NS, id });
    return read.kind === 'object' ? [{ id, commitSeq: read.commitSeq }] : [];
  });
const claim = (chosen: readonly ObjectVersion[], tsMs = START_MS, owner = 'w', key?: string): Applied => {
  const idempotency = key === undefined ? {} : { idempotency: { key, fingerprint: 'f' } };
  return run({ kind: 'claim', ns: NS, owner, ttlMs: 1_000, candidates: chosen, ...idempotency }, tsMs);
};
const resultsOf = ({ outcome }: Applied): readonly unknown[] => {
  if (outcome.kind === 'rejected') return [outcome.code];
  return outcome.results.map((result) =>
    result.kind === 'object' ? (JSON.parse(Buffer.from(result.json).toString()) as object) : result,
  );
};
const read = (id: string): unknown => {
  const outcome = evaluateRead(store, { kind: 'get', ns: NS, id });
  return outcome.kind === 'object' ? JSON.parse(Buffer.from(outcome.json).toString()) : outcome.kind;
};

it('leases several objects at one position and counts each claim in a new version', () => {
  const first = put('a', { ttlSeconds: 60 });
  put('b');
  const before = read('a') as Record<string, unknown>;
  const applied = claim(candidates('a', 'b'), START_MS + 5);
  const seq = applied.outcome.kind === 'done' ? applied.outcome.commitSeq : 0;
  const lease = { owner: 'w', token: seq, expiresAtMs: START_MS + 1_005 };
  // Only the version, the time and the number of attempts differ. The object expires at the same time as before.
  const claimed = { ...before, commit_seq: seq, attempts: 1, ts: new Date(START_MS + 5).toISOString() };
  expect(resultsOf(applied)).toEqual([
    claimed,
    { kind: 'lease', lease: { ...lease, key: 'a' } },
    expect.objectContaining({ id: 'b', attempts: 1 }),
    { kind: 'lease', lease: { ...lease, key: 'b' } },
  ]);
  expect(read('a')).toEqual(claimed);
  expect(applied.changes[0]?.events.map(({ kind, id }) => [kind, id])).toEqual([
    ['put', 'a'],
    ['put', 'b'],
  ]);
  expect(evaluateRead(store, { kind: 'get', ns: NS, id: 'a', at: { seq: first } })).toMatchObject({
    kind: 'object',
  });
  expect(free()).toEqual([]);
  expect(free(START_MS + 1_005)).toEqual(['a', 'b']);
  expect(resultsOf(claim(candidates('a'), START_MS + 1_005))[0]).toMatchObject({ attempts: 2 });
});

it('skips objects that were changed, deleted, leased or postponed since they were chosen', () => {
  for (const id of ['changed', 'deleted', 'free', 'leased', 'postponed']) put(id);
  const chosen = candidates('changed', 'deleted', 'free', 'leased', 'postponed');
  patch('changed', { body: 2 });
  run({ kind: 'write', ns: NS, operations: [{ op: 'delete', id: 'deleted' }] });
  run({ kind: 'lease', ns: NS, action: 'acquire', key: 'leased', owner: 'x', ttlMs: 1_000 });
  patch('postponed', { not_before: new Date(START_MS + 50).toISOString() });
  const [{ commitSeq: postponed } = { commitSeq: 0 as CommitSeq }] = candidates('postponed');
  const results = resultsOf(claim([...chosen, { id: 'postponed', commitSeq: postponed }]));
  expect(results).toMatchObject([{ id: 'free' }, { lease: { key: 'free' } }]);
  expect(claim(chosen, START_MS).outcome).toMatchObject({ kind: 'done', results: [] });
});

it('makes an object due at its start time', () => {
  const notBeforeMs = START_MS + 7_000;
  put('a', { notBeforeMs });
  expect(read('a')).toMatchObject({ not_before: new Date(notBeforeMs).toISOString() });
  expect([free(), nextExpiryMs(store)]).toEqual([[], notBeforeMs]);
  expect([free(notBeforeMs), nextExpiryMs(store)]).toEqual([['a'], undefined]);
  put('a', { notBeforeMs: notBeforeMs + 9 }, notBeforeMs);
  patch('a', { not_before: null }, notBeforeMs);
  expect([read('a'), free(notBeforeMs)]).toEqual([expect.not.objectContaining({ not_before: '' }), ['a']]);
  expect([...store.scan(tableRange(Table.expiryIndex))]).toEqual([]);
});

it('keeps the number of attempts until a client sets it', () => {
  put('a');
  claim(candidates('a'));
  put('a');
  expect(read('a')).toMatchObject({ attempts: 1 });
  patch('a', { body: 3 });
  expect(read('a')).toMatchObject({ attempts: 1, body: 3 });
  patch('a', { attempts: 0 });
  expect(read('a')).not.toHaveProperty('attempts');
  expect(resultsOf(patch('a', { attempts: -1 }))).toEqual(['invalid_request']);
  expect(resultsOf(patch('a', { not_before: 'soon' }))).toEqual(['invalid_request']);
});

it('rejects the start time in a patch of a release that did not support it, as that release did', () => {
  put('a');
  const patchJson = '{"not_before":"2026-11-23T10:00:00Z"}';
  const operation = { op: 'patch', id: 'a', format: 'merge', patchJson, limitBytes: 99 } as const;
  expect(resultsOf(run({ kind: 'write', ns: NS, operations: [operation] }))).toEqual(['invalid_request']);
});

it('returns the same objects to a repeated claim, but repeats one that found nothing', () => {
  expect(resultsOf(claim([], START_MS, 'w', 'k'))).toEqual([]);
  put('a');
  put('b');
  const first = claim(candidates('a'), START_MS, 'w', 'k');
  const repeated = claim(candidates('b'), START_MS + 1, 'w', 'k');
  expect(repeated.outcome).toEqual({ ...first.outcome, replayed: true });
  expect(free()).toEqual(['b']);
});

it('finds free objects by the conditions of a query, page by page', () => {
  for (const id of ['a1', 'a2', 'b1', 'a3']) put(id, { bodyJson: `{"n":"${id}"}` });
  claim(candidates('a1'));
  const objects = new FreeObjects(NS, { prefix: 'a', type: 'task', tags: { k: 'v' } });
  expect(objects.page(store, undefined, 1)).toEqual({ kind: 'page', ids: ['a2'], through: 'a2' });
  expect(objects.page(store, 'a2', 9)).toEqual({ kind: 'page', ids: ['a3'], through: undefined });
  expect([objects.find(store, 'a1'), objects.find(store, 'b1'), objects.find(store, 'a3')]).toMatchObject([
    undefined,
    undefined,
    { id: 'a3' },
  ]);
});
