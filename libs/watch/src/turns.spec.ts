/**
 * Goal: no commit makes one turn of the hub long, and its watchers still get whole batches. Method: run the turns one by one,
 * and count the events and bytes that each compares.
 */
import type { ChangeEvent, WhereCondition } from '#contracts';
import { JsonPaths } from '#state-machine';
import { MemoryChangeSource, RecordingSink, SimClock } from '#testkit';
import { CompiledFilter } from './filter';
import { WatchHub } from './hub';
import type { WatchRequest } from './types';

const NS = 'a';
const ignore = (): void => undefined;

function setUp() {
  const source = new MemoryChangeSource(NS);
  const turns: (() => void)[] = [];
  const hub = new WatchHub({
    source,
    clock: new SimClock(),
    defer: (turn) => turns.push(turn),
    limits: {
      ...{ maxWatchers: 100, maxWatchersPerOwner: 100, bufferEvents: 1e6, bufferBytes: 1e9 },
      ...{ bookmarkMs: 5_000, keepAliveMs: 15_000, stallMs: 60_000 },
    },
    observer: {
      ...{ clients: ignore, events: ignore, dropped: ignore, backlog: ignore },
      ...{ emitLag: ignore, received: ignore, resumed: ignore },
    },
  });
  const watch = (request: Partial<WatchRequest>): RecordingSink => {
    const sink = new RecordingSink(Infinity);
    sink.attach(hub.subscribe({ ns: NS, filter: {}, initial: false, ...request }, sink));
    return sink;
  };
  const commit = (count: number, body: unknown) => {
    const object = (id: string) => new TextEncoder().encode(JSON.stringify({ id, body }));
    const put = (id: string): ChangeEvent => ({ kind: 'put', id, type: 't', tags: {}, object: object(id) });
    const batch = source.commit(
      Array.from({ length: count }, (_, at) => put(`${at}`)),
      1,
    );
    source.apply();
    hub.publish(batch);
    return batch;
  };
  /** Returns the number of calls in each turn. */
  const run = (spy?: jest.SpyInstance, limit = Infinity): number[] => {
    const calls: number[] = [];
    while (turns.length > 0 && calls.length < limit) {
      spy?.mockClear();
      turns.shift()!();
      calls.push(spy?.mock.calls.length ?? 0);
    }
    return calls;
  };
  return { watch, commit, run };
}

const puts = (sink: RecordingSink): number =>
  sink.events().filter(({ data }) => data.includes('"PUT"')).length;
const where = (name: string): WhereCondition[] => [
  { text: `$.${name}`, path: [name], operator: 'exists', value: false },
];
afterEach(() => jest.restoreAllMocks());

it.each(['live', 'catching up'])('compares few events of a large commit in each turn: %s', (stage) => {
  const { watch, commit, run } = setUp();
  const from = stage === 'live' ? undefined : commit(5_000, 1).commitSeq;
  const sinks = ['1', '2', '3'].map((prefix) => watch({ filter: { prefix }, from }));
  if (stage === 'live') {
    run();
    commit(5_000, 1);
  }
  expect(Math.max(...run(jest.spyOn(CompiledFilter.prototype, 'deliveryOf')))).toBeLessThan(2_500);
  expect(sinks.map(puts)).toEqual([1_111, 1_111, 1_111]);
});

it('searches each large object once for all live queries, and one object in each turn', () => {
  const { watch, commit, run } = setUp();
  const sinks = ['a', 'b', 'c'].map((name) => watch({ filter: { where: where(name) } }));
  run();
  commit(4, 'x'.repeat(300_000));
  expect(run(jest.spyOn(JsonPaths.prototype, 'find')).filter((calls) => calls > 0)).toEqual([1, 1, 1, 1]);
  expect(sinks.map(puts)).toEqual([4, 4, 4]);
});

it.each([{}, { where: where('a') }])(
  'delivers a commit once if a watcher joins in the middle of it: %j',
  (filter) => {
    const { watch, commit, run } = setUp();
    const first = ['1', '2'].map((prefix) => watch({ filter: { prefix } }));
    run();
    const { commitSeq: from } = commit(5_000, 1);
    run(undefined, 8);
    expect(first.map(puts)).toEqual([0, 0]);
    const late = watch({ filter, from });
    run();
    expect([...first, late].map(puts)).toEqual([1_111, 1_111, 5_000]);
  },
);
