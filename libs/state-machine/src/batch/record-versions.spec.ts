/** Goal: the large result of a patch is stored once, and a retry still gets it. Method: counts its copies in all rows. */
import { type Command, commitSeq, LIMITS, type Operation, RUN_IDS } from '#contracts';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { exportRows, nextRowErasure, readApplied, readNamespace, Rules, SnapshotErasure, Table } from '..';
import { tableRange } from '../store/keys';

const ns = 'agent://demo';
const NOW_MS = 1_700_000_000_000;
const idempotency = { key: 'key', fingerprint: '' };
const LARGE_TEXT = 3_000;
let textLength = LARGE_TEXT;
const textOf = (id: string): string => `<${id.repeat(textLength)}>`;
const patch = (id: string): Operation => ({
  op: 'patch',
  id,
  format: 'merge',
  patchJson: JSON.stringify({ body: { text: textOf(id) } }),
  limitBytes: 1e6,
});
const WRITE: Command = { kind: 'write', ns, operations: [patch('a'), patch('b')], idempotency };
const CALLS: Command = {
  kind: 'calls',
  ns,
  calls: ['a', 'b'].map((id) => ({ kind: 'write', operations: [patch(id)] })),
  idempotency,
};

let store: MemoryStateStore;
const run = (command: Command, tsMs = NOW_MS) => applyNext(store, command, tsMs).outcome;
const copiesOf = (id: string): number =>
  Buffer.concat([...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) })].flat())
    .toString('latin1')
    .split(textOf(id)).length - 1;

function newGroup(version: number = Rules.budget): void {
  store = new MemoryStateStore();
  run({ kind: 'rules', version });
}

function overwrite(): void {
  for (const id of ['a', 'b'])
    run({
      kind: 'write',
      ns,
      operations: [{ op: 'put', id, type: 't', bodyJson: '{}', tags: {}, parents: [] }],
    });
}

function compact(): void {
  run({ kind: 'compact', retentionMs: 1, retentionCommits: 0, limit: 1e3 });
}

function move(): void {
  const { rows } = exportRows(store, ns, undefined, 1e6);
  const ownership = {
    kind: 'ownership',
    ns,
    generation: 1,
    seqFloor: commitSeq(readApplied(store).commitSeq),
  } as const;
  newGroup();
  run({ ...ownership, state: 'loading' });
  run({ kind: 'import', ns, generation: 1, rows });
  run({ ...ownership, state: 'owned' });
}

function erase(prefix: string): void {
  run({ kind: 'erasure', ns, filter: { prefix }, digestsKeys: true });
  const next = () => nextRowErasure(store, readNamespace(store, ns)!.number);
  for (let due = next(); due; due = next())
    run({ kind: 'erasureStep', ns, id: due.erasure.id, limit: 2, limitBytes: 1e6 });
}

function eraseAsSnapshot(prefix: string): void {
  Array.from(new SnapshotErasure(store, ns, sha256).run([{ id: 1_000, filter: { prefix } }]));
}

beforeEach(() => {
  newGroup();
  overwrite();
});

it.each([WRITE, CALLS])('keeps one copy for the retry of $kind, until its record expires', (command) => {
  const first = run(command);
  for (const change of [() => undefined, overwrite, move, () => erase('other'), compact, move]) {
    change();
    expect([copiesOf('a'), copiesOf('b')]).toEqual([1, 1]);
    expect(run(command)).toEqual({ ...first, replayed: true });
  }
  run({ kind: 'expire', limit: 100 }, NOW_MS + LIMITS.idempotencyMs);
  expect([...store.scan(tableRange(Table.recordVersions))]).toEqual([]);
});

describe.each([erase, eraseAsSnapshot])('%p', (eraseObject) => {
  it.each([false, true])('removes only the result of the erased call (compacted: %s)', (isCompacted) => {
    const first = run(CALLS);
    overwrite();
    if (isCompacted) compact();
    eraseObject('a');
    expect([copiesOf('a'), copiesOf('b')]).toEqual([0, 1]);
    const kept = first.kind === 'done' && first.results[1];
    expect(run(CALLS)).toMatchObject({ results: [{ outcome: { code: 'gone' } }, kept] });
  });
});

describe.each([
  { size: 'large', rules: Rules.budget, length: LARGE_TEXT },
  { size: 'small', rules: Rules.runErrors, length: 3 },
])('the claim of several $size runs', ({ rules, length }) => {
  const ids = ['a', 'b', 'c'];
  let claim: Command;
  afterEach(() => (textLength = LARGE_TEXT));
  beforeEach(() => {
    textLength = length;
    newGroup(rules);
    const candidates = ids.map((id) => {
      const fields = {
        id,
        thread: id,
        key: id.repeat(32),
        inputJson: `"${textOf(id)}"`,
        retentionSeconds: 600,
      };
      run({ kind: 'runs', ns, action: { type: 'send', ifBusy: 'queue', ...fields } });
      return { id: RUN_IDS.queue + id, commitSeq: commitSeq(readApplied(store).commitSeq) };
    });
    const settings = { owner: 'worker', ttlMs: 60_000, maxAttempts: 5, retryDelayMs: 0 };
    claim = { kind: 'runs', ns, action: { type: 'claim', candidates, ...settings }, idempotency };
  });

  it('adds only their versions, although its results have another order than its changes', () => {
    const first = run(claim);
    expect(ids.map(copiesOf)).toEqual([2, 2, 2]);
    const stopAll = () => ids.forEach((id) => run({ kind: 'runs', ns, action: { type: 'stop', id } }));
    for (const change of [() => undefined, stopAll, () => erase('other'), move, compact]) {
      change();
      expect(run(claim)).toEqual({ ...first, replayed: true });
    }
  });

  it('keeps no input after the erasure of one of them', () => {
    run(claim);
    erase(`${RUN_IDS.run}b`);
    expect(ids.map(copiesOf)).toEqual([2, 0, 2]);
    expect(run(claim)).toMatchObject({ code: 'gone' });
    expect([...store.scan(tableRange(Table.recordVersions))]).toEqual([]);
  });
});

it('stores the whole result under earlier rules', () => {
  newGroup(Rules.runs);
  overwrite();
  run(WRITE);
  expect(copiesOf('a')).toBe(2);
});
