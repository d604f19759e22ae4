/**
 * Goal: leases, idempotency records and reads at a point in time follow the rules that depend on long times. Method:
 * one example per rule.
 */
import type { Applied, Command, CommitSeq, Operation } from '#contracts';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { BatchState } from './batch/batch-state';
import { evaluateRead } from './evaluate-read';
import { Table } from './store/format';
import { storeRecord } from './batch/idempotency';
import { tableRange } from './store/keys';
import { nextExpiryMs } from './retention/next-expiry';
import { firstAvailable } from './history/read-changes';

const NS = 'agent://demo';
const START_MS = Date.UTC(2026, 10, 23, 9);
const DAY_MS = 86_400_000;

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

const run = (command: Command, tsMs = START_MS): Applied => applyNext(store, command, tsMs);

const put = (id: string): Operation => ({ op: 'put', id, type: 't', bodyJson: '1', tags: {}, parents: [] });
const write = (id: string, key: string | undefined, tsMs: number): Applied =>
  run(
    {
      kind: 'write',
      ns: NS,
      operations: [put(id)],
      ...(key === undefined ? {} : { idempotency: { key, fingerprint: id } }),
    },
    tsMs,
  );
const acquire = (owner: string, tsMs: number, ttlMs = 1_000): Applied =>
  run({ kind: 'lease', ns: NS, action: 'acquire', key: 'l', owner, ttlMs }, tsMs);
const tokenOf = ({ outcome }: Applied): number | undefined => {
  const result = outcome.kind === 'done' ? outcome.results[0] : undefined;
  return result?.kind === 'lease' ? result.lease.token : undefined;
};
const rowsOf = (table: number): number => [...store.scan(tableRange(table))].length;

describe('a lease', () => {
  it('expires by the time of the log, which a lagging clock does not turn back', () => {
    const first = tokenOf(acquire('a', START_MS));
    write('x', undefined, START_MS + 5_000);
    expect(evaluateRead(store, { kind: 'lease', ns: NS, key: 'l' })).toEqual({ kind: 'absent' });
    // A leader with a lagging clock can't renew an expired lease.
    const late = run(
      { kind: 'lease', ns: NS, action: 'renew', key: 'l', owner: 'a', token: first, ttlMs: 9_000 },
      START_MS,
    );
    expect(late.outcome).toMatchObject({ kind: 'rejected', code: 'lease_lost' });
    expect(tokenOf(acquire('b', START_MS))).toBeGreaterThan(first as number);
    // A reader whose clock is ahead doesn't end the lease either.
    const ahead = evaluateRead(store, { kind: 'lease', ns: NS, key: 'l' });
    expect(ahead).toMatchObject({ kind: 'lease', lease: { owner: 'b' } });
  });

  it('leaves no rows after an expire command has removed it, and its tokens still increase', () => {
    const first = tokenOf(acquire('a', START_MS)) as number;
    expect(nextExpiryMs(store)).toBe(START_MS + 1_000);
    const expired = run({ kind: 'expire', limit: 10 }, START_MS + 1_000);
    expect([expired.changes, rowsOf(Table.leases), rowsOf(Table.expiryIndex)]).toEqual([[], 0, 0]);
    expect(tokenOf(acquire('a', START_MS + 2_000))).toBeGreaterThan(first);
  });
});

describe('idempotency records', () => {
  it('expire after a day, limited per command, and leave no rows', () => {
    for (let at = 0; at < 5; at++) write(`x${at}`, `k${at}`, START_MS + at);
    expect(nextExpiryMs(store)).toBe(START_MS + DAY_MS);
    expect(write('x0', 'k0', START_MS + DAY_MS - 1).outcome).toMatchObject({ kind: 'done', replayed: true });
    run({ kind: 'expire', limit: 2 }, START_MS + DAY_MS + 10);
    expect([rowsOf(Table.idempotencyRecords), rowsOf(Table.recordOrder)]).toEqual([3, 3]);
    expect(nextExpiryMs(store)).toBe(START_MS + DAY_MS + 2);
    run({ kind: 'expire', limit: 9 }, START_MS + DAY_MS + 10);
    expect([rowsOf(Table.idempotencyRecords), rowsOf(Table.recordOrder), rowsOf(Table.expiryIndex)]).toEqual([
      0, 0, 0,
    ]);
    expect(write('x0', 'k0', START_MS + DAY_MS + 11).outcome).not.toHaveProperty('replayed');
  });

  it('are ignored once expired, even if they still exist, and are replaced', () => {
    write('a', 'k', START_MS);
    write('b', 'm', START_MS + 1);
    const again = write('c', 'k', START_MS + DAY_MS);
    expect(again.outcome).toMatchObject({ kind: 'done', commitSeq: 3 });
    for (let round = 0; round < 4; round++) run({ kind: 'expire', limit: 1 }, START_MS + DAY_MS + 1);
    expect([rowsOf(Table.idempotencyRecords), nextExpiryMs(store)]).toEqual([1, START_MS + 2 * DAY_MS]);
  });

  it('can omit the content of puts, and still replay the response after its versions are gone', () => {
    const large = (id: string): Operation => ({
      op: 'put',
      id,
      type: 't',
      bodyJson: JSON.stringify('é'.repeat(5_000)),
      tags: { a: '"' },
      parents: ['p'],
      ttlSeconds: 9_000,
    });
    const keyed = {
      kind: 'write',
      ns: NS,
      idempotency: { key: 'k', fingerprint: 'f' },
      withCreatedAt: true,
    } as const;
    write('a', undefined, START_MS - 1);
    const operations = [
      large('a'),
      { op: 'check', id: 'none', ifNoneMatch: true } as const,
      large('generated'),
    ];
    const first = run({ ...keyed, operations, withShortRecord: true, provenance: { by: 'ada' } });
    expect(first.outcome.kind).toBe('done');
    expect([...store.scan(tableRange(Table.idempotencyRecords))][0]?.[1].length).toBeLessThan(600);
    run({ kind: 'write', ns: NS, operations: [put('a'), { op: 'delete', id: 'generated' }] });
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 100 }, START_MS + 1);
    const retry = run(
      { ...keyed, operations: [...operations.slice(0, 2), large('generated again')] },
      START_MS + 2,
    );
    expect(retry).toEqual({ outcome: { ...first.outcome, replayed: true }, changes: [] });
  });

  it('are limited in number and in bytes: the oldest are removed first', () => {
    const state = new BatchState(store, sha256);
    const ns = state.createNamespace(NS);
    const outcome = { kind: 'done', commitSeq: 1 as CommitSeq, results: [] } as const;
    const keep = (key: string, records: number, bytes: number): void =>
      storeRecord(state, ns, { key, fingerprint: 'f' }, outcome, {
        tsMs: START_MS,
        limits: { records, bytes, lifetimeMs: DAY_MS },
      });
    const held = (): number => [...state.rows.scan(tableRange(Table.idempotencyRecords))].length;
    for (let at = 0; at < 10; at++) keep(`k${at}`, 4, 1_000_000);
    expect(held()).toBe(4);
    keep('another', 100, 250);
    expect(held()).toBeLessThan(4);
    keep('x'.repeat(200), 100, 100);
    expect(held()).toBe(1);
  });
});

describe('a read at a point in time', () => {
  it('is rejected as compacted before the retained history, with the first available position', () => {
    for (let at = 0; at < 4; at++) write('a', undefined, START_MS + at * 1_000);
    write('b', undefined, START_MS + 5_000);
    run({ kind: 'compact', retentionMs: DAY_MS, retentionCommits: 2, limit: 100 }, START_MS + 6_000);
    const first = firstAvailable(store, NS);
    expect(first).toBe(4);
    const at = (moment: { seq: number } | { timeMs: number }, id = 'a') =>
      evaluateRead(store, { kind: 'get', ns: NS, id, at: moment });
    const gone = { kind: 'rejected', code: 'compacted', extras: { first_available: 4 } };
    expect(at({ seq: 3 })).toMatchObject(gone);
    expect(at({ timeMs: START_MS + 2_500 })).toMatchObject(gone);
    expect(at({ timeMs: START_MS + 2_500 }, 'never')).toMatchObject(gone);
    expect(at({ seq: 4 })).toMatchObject({ kind: 'object', commitSeq: 4 });
    expect(at({ timeMs: START_MS + 3_500 })).toMatchObject({ kind: 'object', commitSeq: 4 });
    expect(at({ seq: 4 }, 'b')).toEqual({ kind: 'absent' });
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 100 }, START_MS + 7_000);
    expect(at({ seq: 5 })).toMatchObject({ kind: 'object', commitSeq: 4 });
    const held = evaluateRead(store, { kind: 'history', ns: NS, id: 'a', limit: 9 });
    expect(held.kind === 'page' && held.objects).toHaveLength(1);
  });
});
