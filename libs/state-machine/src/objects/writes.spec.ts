/** Goal: writes, expiry and compaction follow their rules. Method: one example per rule. */
import type { Applied, Command, CommandOutcome, CommitSeq, LogIndex, Operation, Term } from '#contracts';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { ApplyBatch } from '../apply-batch';
import { readApplied } from '../rows/counters';
import { evaluateRead } from '../evaluate-read';
import { UnknownStateFormat } from '../store/format';
import { COUNTERS_KEY, tableRange } from '../store/keys';
import { Table } from '../store/format';
import { readNamespace } from '../rows/namespaces';
import { nextExpiryMs } from '../retention/next-expiry';
import { firstAvailable, oldestCommit, readChanges } from '../history/read-changes';

const NS = 'agent://demo';
const START_MS = Date.UTC(2026, 10, 23, 9);

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

const run = (command: Command, tsMs = START_MS): Applied => applyNext(store, command, tsMs);

function write(operations: readonly Operation[], tsMs = START_MS): CommandOutcome {
  return run({ kind: 'write', ns: NS, operations }, tsMs).outcome;
}

function put(id: string, more: Partial<Extract<Operation, { op: 'put' }>> = {}): Operation {
  return { op: 'put', id, type: 'object', bodyJson: 'null', tags: {}, parents: [], ...more };
}

function jsonOf(outcome: CommandOutcome, index = 0): Record<string, unknown> {
  const result = outcome.kind === 'done' ? outcome.results[index] : undefined;
  if (result?.kind !== 'object') throw new Error(`no object in ${JSON.stringify(outcome)}`);
  return JSON.parse(Buffer.from(result.json).toString()) as Record<string, unknown>;
}

describe('an object', () => {
  it('has the documented JSON, key by key', () => {
    const tags = { type: 'task', priority: 'high' };
    const bodyJson = '{"status":"running","progress":0.1}';
    const outcome = write([
      put('task-1', { type: 'task', bodyJson, tags, ttlSeconds: 3600, parents: ['p"1'] }),
    ]);
    const result = outcome.kind === 'done' ? outcome.results[0] : undefined;
    const text = result?.kind === 'object' ? Buffer.from(result.json).toString() : '';
    const commit = String(jsonOf(outcome)['commit']);
    expect(text).toBe(
      '{"id":"task-1","ns":"agent://demo","type":"task","body":{"status":"running","progress":0.1},' +
        '"tags":{"priority":"high","type":"task"},"ttl_seconds":3600,"expires_at":"2026-11-23T10:00:00.000Z",' +
        `"parents":["p\\"1"],"commit":"${commit}","commit_seq":1,"created_seq":1,"ts":"2026-11-23T09:00:00.000Z"}`,
    );
    const response = evaluateRead(store, { kind: 'get', ns: NS, id: 'task-1' });
    expect(response).toEqual({ kind: 'object', json: Buffer.from(text), commitSeq: 1 });
  });

  it('preserves the text of its body, including numbers', () => {
    const bodyJson = '{"n":1.0,"big":123456789012345678901234567890,"e":1E3}';
    const outcome = write([put('a', { bodyJson })]);
    const result = outcome.kind === 'done' ? outcome.results[0] : undefined;
    expect(result?.kind === 'object' && Buffer.from(result.json).toString()).toContain(`"body":${bodyJson},`);
  });

  it('has a digest that depends only on its content, not on position, time or preconditions', () => {
    const digestOf = (id: string, more: Parameters<typeof put>[1], tsMs = START_MS): unknown =>
      jsonOf(write([put(id, more)], tsMs))['commit'];
    const first = digestOf('a', { tags: { x: '1', y: '2' } });
    expect(digestOf('a', { tags: { y: '2', x: '1' }, ifMatch: 1 as CommitSeq }, START_MS + 5)).toBe(first);
    for (const other of [
      { bodyJson: '0' },
      { type: 't' },
      { tags: { x: '1' } },
      { ttlSeconds: 0 },
      { parents: ['p'] },
    ]) {
      expect(digestOf('a', { tags: { x: '1', y: '2' }, ...other })).not.toBe(first);
    }
    expect(digestOf('b', { tags: { x: '1', y: '2' } })).not.toBe(first);
  });

  it('keeps created_seq when it is replaced, and gets a new one after deletion or expiry', () => {
    expect(jsonOf(write([put('a')]))).toMatchObject({ commit_seq: 1, created_seq: 1 });
    expect(jsonOf(write([put('a', { ttlSeconds: 1 })]))).toMatchObject({ commit_seq: 2, created_seq: 1 });
    expect(jsonOf(write([put('a')], START_MS + 1000))).toMatchObject({ commit_seq: 3, created_seq: 3 });
    write([{ op: 'delete', id: 'a' }]);
    expect(jsonOf(write([put('a')]))).toMatchObject({ commit_seq: 5, created_seq: 5 });
  });
});

describe('created_at', () => {
  const dated = (operation: Operation, tsMs: number): Record<string, unknown> =>
    jsonOf(run({ kind: 'write', ns: NS, operations: [operation], withCreatedAt: true }, tsMs).outcome);
  const at = (tsMs: number): string => new Date(tsMs).toISOString();

  it('stays when the object is replaced or patched, and starts again after a deletion', () => {
    expect(dated(put('a', { tags: { t: '1' } }), START_MS)).toMatchObject({ created_at: at(START_MS) });
    expect(dated(put('a'), START_MS + 1)).toMatchObject({ created_at: at(START_MS), ts: at(START_MS + 1) });
    const patch = { op: 'patch', id: 'a', format: 'merge', patchJson: '{"body":1}', limitBytes: 9 } as const;
    expect(dated(patch, START_MS + 2)).toMatchObject({ created_at: at(START_MS), ts: at(START_MS + 2) });
    write([{ op: 'delete', id: 'a' }], START_MS + 3);
    expect(dated(put('a'), START_MS + 4)).toMatchObject({ created_at: at(START_MS + 4) });
  });

  it('is added to an object of an earlier release by the next write, if the history contains the time', () => {
    expect(jsonOf(write([put('a'), put('b')], START_MS))).not.toHaveProperty('created_at');
    expect(dated(put('a'), START_MS + 1)).toMatchObject({ created_at: at(START_MS) });
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 9 }, START_MS + 2);
    expect(dated(put('b'), START_MS + 3)).not.toHaveProperty('created_at');
    expect(jsonOf(write([put('a')], START_MS + 4))).toMatchObject({ created_at: at(START_MS) });
  });
});

describe('a write', () => {
  it('takes effect completely at one commit position, or is rejected completely without one', () => {
    write([put('a'), put('b')]);
    const refused = write([put('c'), put('a', { ifNoneMatch: true })]);
    expect(refused).toMatchObject({
      kind: 'rejected',
      code: 'precondition_failed',
      extras: { current_commit_seq: 1 },
    });
    expect(evaluateRead(store, { kind: 'get', ns: NS, id: 'c' })).toEqual({ kind: 'absent' });
    expect(readApplied(store).commitSeq).toBe(1);
    expect(jsonOf(write([put('d'), put('e')]), 1)['commit_seq']).toBe(2);
  });

  it('is rejected if any condition does not hold', () => {
    expect(write([put('a', { ifMatch: 1 as CommitSeq })])).toMatchObject({
      code: 'precondition_failed',
      extras: {},
    });
    expect(write([{ op: 'delete', id: 'a', ifMatch: 1 as CommitSeq }])).toMatchObject({ code: 'not_found' });
    expect(write([put('a', { ifNoneMatch: true })])).toMatchObject({ kind: 'done' });
    expect(write([{ op: 'delete', id: 'a', ifMatch: 9 as CommitSeq }])).toMatchObject({
      code: 'precondition_failed',
    });
    expect(write([put('x'), { op: 'delete', id: 'x' }])).toMatchObject({ code: 'invalid_request' });
    expect(write([])).toMatchObject({ code: 'invalid_request' });
  });

  it('never gets an earlier time than the write before it', () => {
    write([put('a')], START_MS);
    expect(jsonOf(write([put('b')], START_MS - 5000))['ts']).toBe(new Date(START_MS).toISOString());
  });
});

describe('log entries', () => {
  it('without data or not for the state only advance the applied index', () => {
    const batch = new ApplyBatch(store, sha256);
    expect(batch.apply(1 as LogIndex, 4 as Term, new Uint8Array(0)).changes).toEqual([]);
    batch.skip(2 as LogIndex, 5 as Term);
    store.write(batch.finish());
    expect(readApplied(store)).toMatchObject({ appliedIndex: 2, appliedTerm: 5, commitSeq: 0, lastTsMs: 0 });
  });

  it('must be applied without gaps', () => {
    const batch = new ApplyBatch(store, sha256);
    expect(() => batch.apply(2 as LogIndex, 1 as Term, new Uint8Array(0))).toThrow(
      /log entry 2 does not follow 0/,
    );
  });

  it('are rejected if the state has a newer format', () => {
    write([put('a')]);
    const row = Uint8Array.from(store.get(COUNTERS_KEY) as Uint8Array);
    row[1] = 9;
    store.write({ puts: [[COUNTERS_KEY, row]], deletes: [] });
    expect(() => new ApplyBatch(store, sha256)).toThrow(UnknownStateFormat);
  });
});

describe('expiry', () => {
  it('removes objects by the time of the command, soonest first, up to its limit', () => {
    write([put('late', { ttlSeconds: 9 }), put('b', { ttlSeconds: 1 }), put('a', { ttlSeconds: 1 })]);
    expect(nextExpiryMs(store)).toBe(START_MS + 1000);
    expect(run({ kind: 'expire', limit: 5 }, START_MS + 999)).toEqual({
      outcome: { kind: 'done', commitSeq: 1, results: [] },
      changes: [],
    });
    const first = run({ kind: 'expire', limit: 1 }, START_MS + 9000);
    expect(first.changes[0]?.events).toMatchObject([{ kind: 'delete', reason: 'expired', id: 'a' }]);
    const rest = run({ kind: 'expire', limit: 5 }, START_MS + 9000);
    expect(rest.changes[0]?.events.map(({ id }) => id)).toEqual(['b', 'late']);
    expect(nextExpiryMs(store)).toBeUndefined();
  });
});

describe('compaction', () => {
  it('leaves only live objects', () => {
    write([put('a', { tags: { t: '1' } })]);
    write([put('a'), put('b', { ttlSeconds: 1 })]);
    write([{ op: 'delete', id: 'a' }]);
    run({ kind: 'expire', limit: 5 }, START_MS + 1000);
    write([put('c')], START_MS + 1000);
    expect(oldestCommit(store)).toEqual({ commitSeq: 1, tsMs: START_MS });
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 100 }, START_MS + 1000);
    for (const table of [Table.versions, Table.commits, Table.tagIndex, Table.expiryIndex]) {
      expect([...store.scan(tableRange(table))]).toEqual([]);
    }
    for (const table of [Table.heads, Table.changes, Table.typeIndex]) {
      expect([...store.scan(tableRange(table))]).toHaveLength(1);
    }
    expect(readNamespace(store, NS)).toMatchObject({ objects: 1, changes: 1 });
    expect(firstAvailable(store, NS)).toBe(6);
    expect(oldestCommit(store)).toBeUndefined();
  });

  it('continues where it stopped, and keeps the remaining history complete', () => {
    for (let round = 0; round < 4; round++) write([put('a', { bodyJson: String(round) })], START_MS + round);
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 1, limit: 2 }, START_MS + 3);
    expect(firstAvailable(store, NS)).toBe(3);
    const bodies = readChanges(store, NS, 3 as CommitSeq, 1e6).batches.flatMap(({ events }) =>
      events.map(({ object }) => (JSON.parse(Buffer.from(object ?? []).toString()) as { body: number }).body),
    );
    expect(bodies).toEqual([2, 3]);
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 1, limit: 2 }, START_MS + 3);
    expect(firstAvailable(store, NS)).toBe(4);
  });

  it('does not limit the history of a namespace without changes', () => {
    write([put('a')]);
    run({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 10 }, START_MS + 1);
    expect(firstAvailable(store, 'another')).toBe(1);
  });
});
