/** Goal: a removed or emptied namespace leaves no rows, and its name repeats no position. Method: a search of all rows. */
import { type Command, commitSeq, type ErasureReport, memberId } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import {
  evaluateRead,
  firstWatchable,
  nextExpiryMs,
  readNamespace,
  readRemovalReceipt,
  Rules,
  Table,
} from '..';
import { encodeRow, erasureKey, readPendingErasure } from '../rows/erasure-rows';
import { forgottenPositions, mayBeForgotten, recordForgotten } from '../rows/forgotten-names';
import { Overlay } from '../store/overlay';

const ns = 'tenant-ada';
const DAY_MS = 86_400_000;
const NODES = [{ member: memberId(1), name: 'n', region: 'r', erasedMs: 1 }];

let store: MemoryStateStore;
let nowMs: number;
beforeEach(() => {
  store = new MemoryStateStore();
  nowMs = 1_700_000_000_000;
  run({ kind: 'rules', version: Rules.budget });
});

function run(command: Command): number {
  const { outcome } = applyNext(store, command, nowMs);
  if (outcome.kind === 'rejected') throw new Error(outcome.detail);
  return outcome.commitSeq;
}

const put = (name = ns, ttlSeconds?: number) =>
  run({
    kind: 'write',
    ns: name,
    idempotency: { key: 'SECRET', fingerprint: '' },
    operations: [
      {
        op: 'put',
        id: 'a',
        type: 't',
        bodyJson: '{"a":"SECRET"}',
        tags: { a: 'SECRET' },
        parents: [],
        ttlSeconds,
      },
    ],
  });
const acquire = () => run({ kind: 'lease', ns, action: 'acquire', key: 'SECRET', owner: 'o', ttlMs: 60_000 });
const step = (id: number, report: ErasureReport = { givenUp: [] }) =>
  run({ kind: 'erasureStep', ns, id, limit: 256, limitBytes: 1e6, report });
const rows = () => [...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) })];
const tables = () => [...new Set(rows().map(([key]) => key[0]))];
const text = () => Buffer.concat(rows().flat()).toString('latin1');

function pass(ms: number): void {
  nowMs += ms;
  while ((nextExpiryMs(store) ?? Infinity) <= nowMs) run({ kind: 'expire', limit: 256 });
  run({ kind: 'compact', retentionMs: 1_000, retentionCommits: 1e6, limit: 256 });
}

test('a removal hides all rows at once, refuses writes until its end, and leaves nothing', () => {
  run({ kind: 'indexes', ns, paths: ['$.a'] });
  put(ns, 60);
  acquire();
  run({ kind: 'erasure', ns, filter: { prefix: 'SECRET' } });
  run({ kind: 'fork', ns, step: { action: 'link', fork: 'copy' }, entries: [] });
  const id = run({ kind: 'removal', ns });
  expect(evaluateRead(store, { kind: 'get', ns, id: 'a' }).kind).toBe('absent');
  expect(run({ kind: 'removal', ns })).toBe(id);
  run({ kind: 'removal', ns, ends: id });
  expect(put).toThrow('being removed');
  pass(10);
  expect(text()).not.toContain('SECRET');

  step(id, { snapshots: NODES, givenUp: [] });
  step(id);
  for (const nodes of [[], NODES]) run({ kind: 'erasureRound', round: 1, nodes, costMs: 1 });
  step(id);
  step(id);
  expect(readRemovalReceipt(store, ns)).toMatchObject({
    state: 'done',
    objects: 1,
    forks: ['copy'],
    nodes: NODES,
  });
  expect(acquire).toThrow('being removed');
  run({ kind: 'removal', ns, ends: id });
  expect(tables()).toEqual([Table.counters, Table.erasureRound, Table.rules, Table.forgottenNames]);
  expect(acquire()).toBeGreaterThan(id);
  run({ kind: 'removal', ns, ends: id });
  expect(readNamespace(store, ns)).toBeDefined();
});

describe('a namespace whose data has expired', () => {
  let written: number;
  beforeEach(() => {
    run({ kind: 'indexes', ns, paths: ['$.a'] });
    acquire();
    written = put(ns, 1);
    pass(100_000);
    pass(100_000);
  });

  it('keeps its idempotency records, and then leaves no rows', () => {
    expect(put(ns, 1)).toBe(written);
    pass(30 * DAY_MS);
    expect(tables()).toEqual([Table.counters, Table.rules, Table.forgottenNames]);
    expect(text()).not.toContain(ns);
  });

  it('lets no watcher skip its deletions, also after its name is used again', () => {
    pass(30 * DAY_MS);
    expect(firstWatchable(store, ns)).toBe(written + 2);
    expect(evaluateRead(store, { kind: 'timeline', ns })).toMatchObject({ isEmpty: true });
    put();
    put('other');
    expect([firstWatchable(store, ns), firstWatchable(store, 'other')]).toEqual([written + 2, 1]);
  });

  it('takes its last position to another group', () => {
    pass(30 * DAY_MS);
    run({ kind: 'ownership', ns, generation: 1, state: 'frozen', seqFloor: commitSeq(0) });
    expect(readNamespace(store, ns)?.compactedThrough).toBe(written + 1);
  });
});

test('any number of forgotten names keep their positions in few rows, and new names begin at position 1', () => {
  const overlay = new Overlay(store);
  for (let seq = 1; seq <= 40_000; seq++) recordForgotten(overlay, `user-${seq}`, commitSeq(seq));
  store.write(overlay.writeSet());
  for (let seq = 1; seq <= 40_000; seq += 50) {
    expect([firstWatchable(store, `new-${seq}`), mayBeForgotten(store, `new-${seq}`)]).toEqual([1, false]);
    expect(forgottenPositions(store, `user-${seq}`).commitSeq).toBe(seq);
  }
  expect(text().length).toBeLessThan(40_000 * 17);
  expect(rows().length).toBeLessThan(40_000 / 8);
});

test.each([
  ['files', false],
  ['marks', true],
] as const)('a step reads one page of 5,000 erasures, of which the newest is in %s', (phase, keepsMarks) => {
  put();
  const id = run({ kind: 'erasure', ns, filter: {} });
  const { number } = readNamespace(store, ns)!;
  const erasure = () => readPendingErasure(store, number, id)!;
  while (erasure().phase !== 'marks') step(id);
  const queued = Array.from({ length: 5_000 }, (_, at) => ({
    ...erasure(),
    id: id + 1 + at,
    phase: at === 4_999 ? phase : 'files',
  }));
  store.write({
    puts: queued.map((other) => [erasureKey(Table.erasures, number, other.id), encodeRow(other)]),
    deletes: [],
  });
  step(id, { snapshots: NODES, givenUp: [] });
  let steps = 0;
  for (; erasure().phase === 'marks' && steps < 100; steps++) step(id);
  expect(steps).toBe(Math.ceil(5_000 / 256));
  expect(tables().includes(Table.erasureMarks)).toBe(keepsMarks);
});
