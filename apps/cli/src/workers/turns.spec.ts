import { Backoff } from './backoff';
import { type Place, processesToEnd, START_MS } from './turns';

const NOW_MS = 1_000_000;
const place = (namespace: string, changes: Partial<Place> = {}): Place => ({
  namespace,
  startMs: NOW_MS - 20_000,
  firstClaimMs: NOW_MS - 19_000,
  activeMs: NOW_MS,
  endMs: undefined,
  running: 1,
  ...changes,
});
const starting = (ageMs: number): Place =>
  place('a', { running: 0, firstClaimMs: undefined, startMs: NOW_MS - ageMs, activeMs: NOW_MS - ageMs });

/** Goal: tenants take turns, and no process ends before it could work. Method: single decisions. */
test.each<[string, Place[], { due?: string[]; waiting?: number }, string[]]>([
  ['a busy process stays while no tenant waits', [place('a')], { due: ['a'] }, []],
  ['an idle one goes first', [place('a'), place('b', { running: 0 })], { waiting: 1 }, ['b']],
  ['then the oldest one', [place('a'), place('b', { startMs: NOW_MS - 30_000 })], { waiting: 1 }, ['b']],
  ['a new one has its turn', [place('a', { firstClaimMs: NOW_MS - 100 })], { waiting: 1 }, []],
  [
    'a place that is about to be free counts',
    [place('a'), place('b', { endMs: NOW_MS })],
    { waiting: 1 },
    [],
  ],
  [
    'one with a long run does not',
    [place('a'), place('b', { endMs: NOW_MS - 9_000 })],
    { waiting: 1 },
    ['a'],
  ],
  ['a slow start is no idleness', [starting(30_000)], { due: ['a'], waiting: 1 }, []],
  ['a start has a limit', [starting(START_MS)], { due: ['a'] }, ['a']],
])('%s', (_, processes, { due, waiting = 0 }, expected) => {
  const situation = {
    nowMs: NOW_MS,
    processes,
    due: new Set(due),
    waiting,
    idleMs: 10_000,
    lifeMs: Infinity,
  };
  expect(processesToEnd(situation).map(({ namespace }) => namespace)).toEqual(expected);
});

test('failed starts delay other tenants only if several fail in a row', () => {
  const backoff = new Backoff();
  expect([backoff.failed('a', 0), backoff.failed('a', 0), backoff.mayStart('b', 0)]).toEqual([
    1_000,
    2_000,
    true,
  ]);
  for (const namespace of ['b', 'c']) backoff.failed(namespace, 0);
  expect(backoff.mayStart('d', 0)).toBe(false);
  backoff.succeeded('e');
  expect([backoff.mayStart('d', 0), backoff.mayStart('a', 0)]).toEqual([true, false]);
});

test('tenants that keep failing delay no other', () => {
  const backoff = new Backoff();
  for (const nowMs of [0, 100_000]) for (let at = 0; at < 12; at++) backoff.failed(`broken ${at}`, nowMs);
  expect(backoff.mayStart('healthy', 100_000)).toBe(true);
});
