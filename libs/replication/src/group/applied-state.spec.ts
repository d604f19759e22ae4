/**
 * Goal: no entry blocks a replica's other work, or stops the replica for good. Method: entries on a state in memory.
 */
import { encodeCommand } from '#codec';
import {
  type Command,
  commitSeq,
  EntryKind,
  groupId,
  type LogEntry,
  type LogIndex,
  type Operation,
  type Term,
} from '#contracts';
import { ApplyBatch, evaluateRead, Overlay } from '#state-machine';
import { applyNext, MemoryStateStore, sha256 } from '#testkit';
import { AppliedState, type AppliedRun } from './applied-state';
import { entryName } from './entry-name';

const GROUP = groupId(1);

afterEach(() => jest.restoreAllMocks());

function stateWith(skipped: readonly string[] = [], store = new MemoryStateStore()): AppliedState {
  return new AppliedState(store, {
    group: GROUP,
    digest: sha256,
    rowCacheBytes: 1_024,
    onOwnerships: () => undefined,
    applyConfChange: () => {
      throw new Error('no entry changes the configuration');
    },
    isSkipped: (entry) => skipped.includes(entryName(GROUP, entry)),
    onSnapshot: () => undefined,
    onWake: () => undefined,
  });
}

function apply(state: AppliedState, log: readonly LogEntry[], onPause = (): void => undefined): AppliedRun {
  const steps = state.apply(log);
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) return step.value;
    onPause();
  }
}

function entries(commands: readonly Uint8Array[]): LogEntry[] {
  return commands.map((data, at) => {
    return { index: (at + 1) as LogIndex, term: 3 as Term, kind: EntryKind.normal, data };
  });
}

const write = (operation: Operation): Uint8Array =>
  encodeCommand({ kind: 'write', ns: 'a', operations: [operation] }, 1);
const put = (id: string, bodyJson: string): Uint8Array =>
  write({ op: 'put', id, type: 't', bodyJson, tags: {}, parents: [] });

test('expensive commands are applied in several turns', () => {
  const state = stateWith();
  const patch = write({ op: 'patch', id: 'a', format: 'merge', patchJson: '{}', limitBytes: 2_000_000 });
  const queue = entries([
    put('a', JSON.stringify('x'.repeat(1_000_000))),
    ...new Array<Uint8Array>(9).fill(patch),
  ]);
  const turns: number[] = [];
  while (queue.length > 0) {
    const { outcomes } = apply(state, queue);
    turns.push(outcomes.length);
    queue.splice(0, outcomes.length);
  }
  expect(turns.length).toBeGreaterThan(3);
  expect([state.index, state.commitSeq]).toEqual([10, 10]);
});

test('an entry that cannot be applied is named in the error, and is a no-op if it is skipped', () => {
  const unknown = write({ op: 'delete', id: 'x' });
  unknown[unknown.length - 4] = 77;
  const log = entries([put('a', '1'), unknown, put('b', '2')]);
  expect(() => apply(stateWith(), log)).toThrow(/^entry 1:2:3 cannot be applied: .*upgrade this node/);
  // This skips another entry, which had the same index.
  expect(() => apply(stateWith(['1:2:4']), log)).toThrow('entry 1:2:3');
  const state = stateWith(['1:2:3']);
  expect(apply(state, log).outcomes).toMatchObject([{ commitSeq: 1 }, undefined, { commitSeq: 2 }]);
  expect(state.index).toBe(3);
  expect(evaluateRead(state.reader, { kind: 'get', ns: 'a', id: 'b' })).toMatchObject({ kind: 'object' });
});

const rowsOf = (store: MemoryStateStore) => [
  ...store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) }),
];

describe('a large entry', () => {
  const ids = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`);
  const TAGS = Object.fromEntries(ids(64).map((key) => [key, 'v']));
  const puts = (count: number, fields: object = {}): Command => ({
    kind: 'write',
    ns: 'a',
    operations: ids(count).map((id) => ({
      op: 'put',
      id,
      type: 't',
      bodyJson: '1',
      tags: {},
      parents: [],
      ...fields,
    })),
  });
  const removal = (count: number): Command => ({
    kind: 'remove',
    ns: 'a',
    objects: ids(count).map((id) => ({ id, commitSeq: commitSeq(1) })),
    hasMore: false,
  });
  const LARGE = { bodyJson: JSON.stringify('x'.repeat(600_000)), ttlSeconds: 1 };
  const count = ({ reader }: AppliedState) => evaluateRead(reader, { kind: 'timeline', ns: 'a' });

  function storeAfter(commands: readonly Command[]): MemoryStateStore {
    const store = new MemoryStateStore();
    for (const command of commands) applyNext(store, command);
    return store;
  }
  const entriesAfter = (before: number, commands: readonly Command[]): LogEntry[] =>
    entries([
      ...new Array<Uint8Array>(before),
      ...commands.map((command) => encodeCommand(command, 9_000)),
    ]).slice(before);

  it.each<[string, Command[], Command]>([
    ['many objects', [], puts(4_000)],
    ['many tags', [], puts(200, { tags: TAGS })],
    ['a deletion of many objects', [puts(4_000)], removal(4_000)],
    ['an expiry of many tags', [puts(200, { tags: TAGS, ttlSeconds: 1 })], { kind: 'expire', limit: 256 }],
    [
      'an expiry of indexed bodies',
      [{ kind: 'indexes', ns: 'a', paths: ['$.n'] }, puts(20, LARGE)],
      { kind: 'expire', limit: 256 },
    ],
    [
      'a compaction',
      [puts(4_000), removal(4_000)],
      { kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 9_000 },
    ],
  ])('is applied in short turns, and shows nothing before the last: %s', (_, before, command) => {
    const store = storeAfter(before);
    const state = stateWith([], store);
    const unchanged = count(state);
    const spies = (['put', 'delete', 'get'] as const).map((name) => jest.spyOn(Overlay.prototype, name));
    const rowsOfTurns: number[] = [];
    const endTurn = (): void => {
      const results = spies.flatMap(({ mock }) => mock.results as { value?: Uint8Array }[]);
      rowsOfTurns.push(results.length);
      expect(results.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)).toBeLessThan(1_000_000);
      for (const spy of spies) spy.mockClear();
    };
    apply(state, entriesAfter(before.length, [command]), () => {
      endTurn();
      expect([state.index, count(state), store.openReads]).toEqual([before.length, unchanged, 0]);
    });
    endTurn();
    expect(rowsOfTurns.filter((rows) => rows > 0).length).toBeGreaterThan(1);
    expect(Math.max(...rowsOfTurns)).toBeLessThan(4_500);
    expect(state.index).toBe(before.length + 1);
  });

  it.each([1, 2, 3])(
    'leaves the right state if a snapshot at index %d is installed during a pause',
    (index) => {
      const log = entriesAfter(0, [puts(1), puts(2_000), removal(1)]);
      const storeAt = (end: number): MemoryStateStore => {
        const state = stateWith();
        while (state.index < end) apply(state, log.slice(state.index, end));
        return state.store as MemoryStateStore;
      };
      const state = stateWith();
      const install = (): void => void (state.index === 0 && state.replace(storeAt(index)).close());
      for (let done = 0; done < log.length;) done += apply(state, log.slice(done), install).outcomes.length;
      expect(rowsOf(state.store as MemoryStateStore)).toEqual(rowsOf(storeAt(3)));
    },
  );
});

describe('an entry that is prepared before its commit', () => {
  const log = entries([put('a', '1'), put('a', '2')]);
  const first = log[0] as LogEntry;
  const read = ({ reader }: AppliedState) => evaluateRead(reader, { kind: 'get', ns: 'a', id: 'a' });

  it('is invisible, and is not computed again', () => {
    const [state, usual] = [stateWith(), stateWith()];
    const expected = apply(usual, [first]);
    const steps = jest.spyOn(ApplyBatch.prototype, 'applyInSteps');
    state.prepare(first);
    expect([state.index, read(state)]).toEqual([0, { kind: 'absent' }]);
    expect(steps).toHaveBeenCalledTimes(1);
    expect(apply(state, [first])).toEqual(expected);
    expect(steps).toHaveBeenCalledTimes(1);
    expect(rowsOf(state.store as MemoryStateStore)).toEqual(rowsOf(usual.store as MemoryStateStore));
  });

  it.each([
    ['another leader has replaced it', { ...first, term: 2 as Term, data: put('a', '9') }, [first]],
    ['it cannot be applied', { ...first, term: 2 as Term, data: Uint8Array.of(0xff) }, [first]],
    ['an earlier entry is missing', log[1] as LogEntry, [first]],
    ['a later entry is committed with it', first, log],
  ])('has no effect if %s', (_, entry, committed) => {
    const state = stateWith();
    state.prepare(entry);
    expect(apply(state, committed)).toEqual(apply(stateWith(), committed));
  });
});
