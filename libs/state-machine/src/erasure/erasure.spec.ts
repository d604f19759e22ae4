/**
 * Goal: an erasure removes exactly the matching versions and their predecessors, and trimming exactly the oldest history.
 * Both leave a state that compaction accepts. Method: random histories, steps of any size, and a search of all rows.
 */
import fc from 'fast-check';
import { decodeUtf8 } from '#codec';
import {
  type Command,
  type CommandOutcome,
  commitSeq,
  type ErasureFilter,
  LIMITS,
  memberId,
  type Operation,
  ReplacedDetail,
  RUN_IDS,
} from '#contracts';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { evaluateRead, exportRows, firstWatchable, readApplied, readChanges, readNamespace } from '..';
import { childKey } from '../runs/lineage';
import { readErasureRound, readErasures } from '../rows/erasure-rows';
import { Rules } from '../rows/rules-row';
import { hasClosingStep, nextRowErasure } from './due-erasures';

const ns = 'agent://demo';
const IDS = ['a', 'ab', 'b'];
const SECRET = 'SECRET';
const BY_TAG: ErasureFilter = { tags: { user: SECRET } };
const BY_BODY: ErasureFilter = { where: [{ text: '$.user', path: ['user'], operator: 'eq', value: SECRET }] };
const RETRIED: Command = { kind: 'erasure', ns, filter: BY_TAG, idempotency: { key: 'k', fingerprint: '' } };
const RUNS = { seed: Number(process.env['SEED'] ?? 115), numRuns: Number(process.env['RUNS'] ?? 100) };

let store: MemoryStateStore;
beforeEach(() => {
  store = new MemoryStateStore();
});

const run = (command: Command) => applyNext(store, command, 1_700_000_000_000).outcome;
const put = (id: string, user: string): Operation => ({
  op: 'put',
  id,
  type: 'object',
  bodyJson: JSON.stringify({ user }),
  tags: { user },
  parents: [],
});
const write = (key: string, ...operations: Operation[]) =>
  run({ kind: 'write', ns, operations, countsHistory: true, idempotency: { key, fingerprint: '' } });
const compact = (retentionCommits: number) =>
  run({ kind: 'compact', retentionMs: 1, retentionCommits, limit: 1e3 });
const allRows = (): string =>
  Buffer.concat([...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) })].flat()).toString('latin1');

function historyOf(id: string): readonly string[] {
  const page = evaluateRead(store, { kind: 'history', ns, id, limit: 1e3 });
  return page.kind === 'page' ? page.objects.map((json) => decodeUtf8(json)) : [];
}

function start(filter: ErasureFilter): number {
  const outcome = run({ kind: 'erasure', ns, filter });
  if (outcome.kind !== 'done') throw new Error(outcome.code);
  return outcome.commitSeq;
}

function takeSteps(limits = { limit: 2, limitBytes: 1e6 }, between = (): unknown => undefined): void {
  const { number } = readNamespace(store, ns)!;
  // Steps without a report don't wait for snapshots.
  const next = () =>
    nextRowErasure(store, number)?.erasure ??
    readErasures(store, number).find((erasure) =>
      hasClosingStep(store, { ns, number, erasure: { ...erasure, snapshots: [] } }),
    );
  for (let due = next(), steps = 0; due; due = next()) {
    if (++steps > 1_000) throw new Error('the erasure does not end');
    run({ kind: 'erasureStep', ns, id: due.id, ...limits });
    // Both throw if a row refers to a removed one.
    readChanges(store, ns, commitSeq(1), 1e9, ReplacedDetail.objects);
    IDS.forEach(historyOf);
    between();
  }
}

function confirmRound(): void {
  const round = readErasureRound(store).number + 1;
  const node = { member: memberId(1), name: 'n', region: 'r' };
  for (const one of [node, { ...node, erasedMs: 5 }])
    run({ kind: 'erasureRound', round, nodes: [one], costMs: 1 });
  takeSteps();
}

function expectConsistentTotals(): void {
  compact(0);
  const { changes, objects, historyBytes } = readNamespace(store, ns)!;
  expect({ changes, historyBytes }).toEqual({ changes: objects, historyBytes: 0 });
}

const operation = fc
  .tuple(fc.constantFrom(...IDS), fc.constantFrom(SECRET, 'x', 'y', 'z', undefined))
  .map(([id, user]): Operation => (user ? put(id, user) : { op: 'delete', id }));
const writes = fc.array(fc.uniqueArray(operation, { selector: ({ id }) => id, minLength: 1 }), {
  maxLength: 20,
  size: 'max',
});
const limits = fc.record({ limit: fc.constantFrom(1, 2, 3, 100), limitBytes: fc.constantFrom(1, 900, 1e6) });
const filters = fc.constantFrom(BY_TAG, BY_BODY);

function fill(batches: readonly Operation[][]): void {
  store = new MemoryStateStore();
  write('first', put('other', 'x'));
  run({ kind: 'indexes', ns, paths: ['$.user'] });
  run({ kind: 'build', ns, limit: 9, limitBytes: 1e6 });
  batches.forEach((operations, at) => write(`key-${at}`, ...operations));
}

it('keeps exactly the versions behind the last match', () => {
  fc.assert(
    fc.property(writes, limits, filters, (batches, step, filter) => {
      fill(batches);
      const expected = IDS.map(historyOf).map((versions) => {
        const match = versions.findIndex((json) => json.includes(SECRET));
        return match < 0
          ? versions
          : versions.slice(0, versions[match - 1]?.includes('"deleted"') ? match - 1 : match);
      });
      start(filter);
      takeSteps(step);
      expect(IDS.map(historyOf)).toEqual(expected);
      expect(allRows()).not.toContain(SECRET);
      expectConsistentTotals();
    }),
    RUNS,
  );
});

it('leaves nothing while writes, compaction and trimming run between its steps', () => {
  fc.assert(
    fc.property(
      writes,
      limits,
      filters,
      fc.array(fc.nat(29), { maxLength: 30, size: 'max' }),
      (batches, step, filter, choices) => {
        fill(batches);
        start(filter);
        const left = [...choices];
        takeSteps(step, () => {
          const choice = left.pop();
          if (choice === undefined) return;
          if (choice < 12) write(`later-${left.length}`, put(IDS[choice % 3]!, 'x'));
          else if (choice % 2 === 0) compact(choice - 12);
          else run({ kind: 'trim', ns, retentionBytes: choice * 200, ...step });
        });
        expect(allRows()).not.toContain(SECRET);
        expectConsistentTotals();
      },
    ),
    RUNS,
  );
});

it('erases the id from leases and idempotency records, and a retry does not bring it back', () => {
  write(`put-${SECRET}`, put(SECRET, 'x'));
  write('rejected', { ...put(SECRET, 'x'), ifNoneMatch: true });
  const idempotency = { key: 'lease', fingerprint: '' };
  run({ kind: 'lease', ns, action: 'acquire', key: SECRET, owner: 'o', ttlMs: 1e6, idempotency });
  write(`delete-${SECRET}`, { op: 'delete', id: SECRET });
  write('kept', put('a', 'x'));
  start({ prefix: SECRET });
  takeSteps();
  expect(write(`put-${SECRET}`, put(SECRET, 'x'))).toMatchObject({ code: 'gone' });
  expect(write(`delete-${SECRET}`, { op: 'delete', id: SECRET })).toMatchObject({
    kind: 'done',
    replayed: true,
  });
  expect(write('kept', put('a', 'x'))).toMatchObject({ kind: 'done', replayed: true });
  expect(allRows()).not.toContain(SECRET);
  expect(firstWatchable(store, ns)).toBe(4);
  applyNext(store, { kind: 'expire', limit: 100 }, 1_800_000_000_000);
  expect(allRows()).not.toContain('gone');
});

it('keeps no idempotency key, and rewrites the log again after the retry of an erased write', () => {
  write('put', put(SECRET, 'x'));
  write('refused', { ...put(SECRET, 'x'), ifNoneMatch: true });
  write('never written', { op: 'delete', id: `${SECRET}-2` });
  write(`check-${SECRET}`, { op: 'check', id: SECRET }, put('a', 'x'));
  write('unrelated', { op: 'delete', id: 'b' });
  run({ kind: 'erasure', ns, filter: { prefix: SECRET }, digestsKeys: true });
  takeSteps();
  confirmRound();
  expect(allRows()).not.toContain(SECRET);
  expect(write(`check-${SECRET}`, put('a', 'y'))).toMatchObject({ kind: 'done', replayed: true });
  expect(write('unrelated', put('a', 'y'))).toMatchObject({ code: 'not_found', replayed: true });
  expect(readErasureRound(store).nextSince).toBeUndefined();
  expect(write('refused', put(SECRET, 'x'))).toMatchObject({ code: 'gone' });
  expect(readErasureRound(store).nextSince).toBe(readApplied(store).commitSeq + 1);
});

it('spares objects that were created after the request', () => {
  start(BY_TAG);
  write('later', put('a', SECRET));
  takeSteps();
  expect(historyOf('a')).toHaveLength(1);
});

it('limits the erasures in progress, and completes them in one round', () => {
  const ids = Array.from({ length: LIMITS.pendingErasures }, () => start(BY_TAG));
  expect(() => start(BY_TAG)).toThrow('rate_limited');
  takeSteps();
  confirmRound();
  for (const id of ids)
    expect(evaluateRead(store, { kind: 'erasure', ns, id })).toHaveProperty('erasure.state', 'done');
  expect(() => start(BY_TAG)).not.toThrow();
});

it('needs another round if a late retry has put the filter into the log again', () => {
  const { commitSeq: id } = run(RETRIED) as Extract<CommandOutcome, { kind: 'done' }>;
  const erasure = () => evaluateRead(store, { kind: 'erasure', ns, id });
  const node = { member: memberId(1), name: 'n', region: 'r' };
  takeSteps();
  run({ kind: 'erasureRound', round: 1, nodes: [node], costMs: 1 });
  expect(run(RETRIED)).toMatchObject({ commitSeq: id, replayed: true });
  run({ kind: 'erasureRound', round: 1, nodes: [{ ...node, erasedMs: 5 }], costMs: 1 });
  takeSteps();
  expect(erasure()).toHaveProperty('erasure.state', 'queued');
  confirmRound();
  expect(erasure()).toHaveProperty('erasure.state', 'done');
});

it('rewrites the log again if a retry arrives after the receipt', () => {
  run(RETRIED);
  takeSteps();
  confirmRound();
  expect(readErasureRound(store).nextSince).toBeUndefined();
  expect(run(RETRIED)).toMatchObject({ replayed: true });
  run({ kind: 'erasureRound', round: 2, nodes: [], costMs: 1 });
  expect(readErasureRound(store)).toMatchObject({ number: 2, index: readApplied(store).appliedIndex });
});

it('needs a round of the new group after a move, which also carries streams', () => {
  const data = Uint8Array.of(1);
  run({
    kind: 'streams',
    ns,
    operations: [{ op: 'create', id: 's', contentType: 'text/plain', isClosed: false, data }],
  });
  const id = start(BY_TAG);
  takeSteps();
  const { rows } = exportRows(store, ns, undefined, 1e6);
  store = new MemoryStateStore();
  const ownership = { kind: 'ownership', ns, generation: 1, seqFloor: commitSeq(id) } as const;
  run({ ...ownership, state: 'loading' });
  run({ kind: 'import', ns, generation: 1, rows });
  run({ ...ownership, state: 'owned' });
  expect(evaluateRead(store, { kind: 'streams', ns, limit: 9 })).toHaveProperty('ids', ['s']);
  takeSteps();
  expect(readErasureRound(store).nextSince).toBe(0);
  confirmRound();
  expect(evaluateRead(store, { kind: 'erasure', ns, id })).toHaveProperty('erasure.state', 'done');
});

it('trims the oldest history of one namespace', () => {
  for (let at = 0; at < 20; at++) {
    write(`${at}`, put('a', 'x'));
    run({ kind: 'write', ns: 'other', operations: [put('a', 'x')] });
  }
  const before = historyOf('a');
  const retentionBytes = Math.ceil(readNamespace(store, ns)!.historyBytes! / 2);
  run({ kind: 'trim', ns, retentionBytes, limit: 100, limitBytes: 1e6 });
  expect(historyOf('a')).toEqual(before.slice(0, 10));
  expect(readNamespace(store, 'other')).toMatchObject({ changes: 20, compactedThrough: 0 });
  expectConsistentTotals();
});

it('spares the children of a new run whose id a queued erasure has marked', () => {
  run({ kind: 'rules', version: Rules.budget });
  const key = 'e'.repeat(32);
  const tags = { user: SECRET, events: RUN_IDS.events + key, children: '1' };
  const parent = { ...put(`${RUN_IDS.run}r`, 'x'), type: 'runs.run', tags };
  const body = { format: 1, thread: 'c', status: 'done', parent_name: 'c', key: childKey(sha256, key, 'c') };
  const child = { ...parent, id: `${RUN_IDS.run}c`, tags: { parent: 'r' }, bodyJson: JSON.stringify(body) };
  const removeRows = (filter: ErasureFilter): void => {
    run({ kind: 'erasure', ns, filter, digestsKeys: true, coversStreams: true });
    const next = () => nextRowErasure(store, readNamespace(store, ns)!.number);
    for (let due = next(); due; due = next())
      run({ kind: 'erasureStep', ns, id: due.erasure.id, limit: 9, limitBytes: 1e6 });
  };
  write('first', parent, child);
  removeRows(BY_TAG);
  expect(historyOf(child.id)).toHaveLength(0);
  write('second', child);
  removeRows({ prefix: 'other' });
  expect(historyOf(child.id)).toHaveLength(1);
});
