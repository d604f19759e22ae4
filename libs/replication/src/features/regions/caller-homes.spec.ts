import { CallerHomes } from './caller-homes';

// Goal: only a clear and lasting majority of the requests makes a region the home of a namespace.

type Check = readonly [eu: number, us: number];

function homeAfter(checks: readonly Check[]): string | undefined {
  const homes = new CallerHomes();
  for (const [eu, us] of checks)
    homes.add(
      Object.entries({ eu, us }).map(([region, count]) => ({
        region,
        callers: count > 0 ? [['ns', count]] : [],
      })),
    );
  return homes.decided[0]?.region;
}

const times = (count: number, ...checks: Check[]): Check[] =>
  Array.from({ length: count }, () => checks).flat();

test.each<[string, Check[], string | undefined]>([
  ['three checks with a majority', times(3, [70, 30]), 'eu'],
  ['two checks', times(2, [100, 0]), undefined],
  ['60 to 40', times(50, [600, 400]), undefined],
  ['bursts that alternate', times(20, [99, 0], [99, 0], [0, 99], [0, 99]), undefined],
  ['few requests that may be chance', times(3, [5, 2]), undefined],
  ['rare requests from one region', times(16, [1, 0], [0, 0]), 'eu'],
  ['mixed traffic after a decision', [...times(3, [50, 0]), ...times(50, [40, 60])], 'eu'],
  ['a caller that has moved', [...times(30, [500, 0]), ...times(3, [0, 10])], 'us'],
  ['a long silence', [...times(3, [50, 0]), ...times(120, [0, 0])], undefined],
])('%s', (_, checks, home) => {
  expect(homeAfter(checks)).toBe(home);
});

test('the number of tracked namespaces is bounded', () => {
  const homes = new CallerHomes();
  homes.add([{ region: 'eu', callers: Array.from({ length: 5_000 }, (_, at) => [`ns-${at}`, 1]) }]);
  expect(homes.likely).toHaveLength(4_096);
});
