import type { GroupId, LogIndex } from '#contracts';
import type { LogStore } from '../../ports';
import { LogHold, type HoldPoints } from './log-hold';

const GROUP = 1 as GroupId;
const LIMIT = 1_000;

interface HoldCase {
  readonly what: string;
  readonly points?: readonly number[];
  readonly coming?: readonly number[];
  readonly bytes?: number;
  readonly floor?: number;
  readonly last?: number;
  readonly space?: 'ok' | 'low';
}

/** A hold on a log that only implements the methods that a hold calls. */
function holdOf({
  points = [],
  coming = [],
  bytes = 10,
  floor = 0,
  last = 40,
  space = 'ok',
}: HoldCase): LogHold {
  const asked = {
    groups: () => [GROUP],
    stats: () => ({ activeSegments: 1, bytes }),
    space: () => space,
    state: () => ({ floorIndex: floor, lastIndex: last }),
  };
  const log = asked as unknown as LogStore;
  const indexes = (numbers: readonly number[]): readonly LogIndex[] =>
    numbers as unknown as readonly LogIndex[];
  const pointsOf = (): HoldPoints => ({ published: indexes(points), coming: indexes(coming) });
  return new LogHold({ log, pointsOf, isStuck: () => false, logBytes: LIMIT });
}

/**
 * Goal: the log that a snapshot needs to be rolled forward is kept, however little room there is. Method: single cases.
 */
test.each<HoldCase & { readonly expected: number | undefined }>([
  { what: 'without a snapshot, nothing is kept', expected: undefined },
  { what: 'everything after the oldest snapshot is kept', points: [10, 20, 30], expected: 10 },
  { what: 'the same up to the limit', points: [10, 20, 30], bytes: LIMIT, expected: 10 },
  {
    what: 'above the limit, only everything after the newest snapshot',
    points: [10, 20, 30],
    bytes: LIMIT + 1,
    expected: 30,
  },
  { what: 'the same far above the limit', points: [10, 20, 30], bytes: 10 * LIMIT, expected: 30 },
  { what: 'the same on a nearly full disk', points: [10, 20], space: 'low', expected: 20 },
  { what: 'a snapshot that the log does not reach is ignored', points: [10, 20], floor: 11, expected: 20 },
  { what: 'a snapshot right before the first entry counts', points: [10, 20], floor: 10, expected: 10 },
  { what: 'the log reaches no snapshot', points: [10, 20], floor: 21, expected: undefined },
  { what: 'the first snapshot that is being taken counts', coming: [10, 20], expected: 10 },
  {
    what: 'a snapshot that is being taken releases nothing',
    points: [10],
    coming: [30],
    bytes: 5 * LIMIT,
    expected: 10,
  },
])('$what', ({ expected, ...hold }) => {
  expect(holdOf(hold).trimmableTo(GROUP)).toBe(expected);
});

/** Goal: a snapshot is only requested if it helps. Method: single cases. */
test.each<HoldCase & { readonly expected: boolean }>([
  { what: 'there is no snapshot', expected: false },
  { what: 'most of the log is after the newest one', points: [10], expected: true },
  { what: 'half of it is', points: [20], expected: false },
  { what: 'the newest one is at the end of the log', points: [40], expected: false },
  { what: 'the log starts at the newest one', points: [20], floor: 20, expected: true },
  { what: 'a newer one is being taken', points: [10], coming: [39], expected: false },
  { what: 'the log does not reach the newest one', points: [10], floor: 11, expected: false },
])('a new snapshot releases much of the log if $what: $expected', ({ expected, ...hold }) => {
  expect(holdOf(hold).wouldRelease).toBe(expected);
});

/** Goal: an operator is alerted if snapshots hold the log although there is no room. Method: single cases. */
test.each<HoldCase & { readonly expected: boolean }>([
  { what: 'up to twice the limit', points: [10], bytes: 2 * LIMIT, expected: false },
  { what: 'above that', points: [10], bytes: 2 * LIMIT + 1, expected: true },
  { what: 'on a nearly full disk', points: [10], space: 'low', expected: true },
  { what: 'without a snapshot', bytes: 9 * LIMIT, space: 'low', expected: false },
])('too much of the log is kept $what: $expected', ({ expected, ...hold }) => {
  expect(holdOf(hold).isOverdue).toBe(expected);
});
