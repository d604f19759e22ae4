import { RivalWatch } from './rival-watch';

const MINUTE_MS = 60_000;

/** Returns the activity at the minutes 100, 101 and so on, at which the newest uploads are from these minutes. */
function activities(...uploadMinutes: number[]): string[] {
  let nowMs = 99 * MINUTE_MS;
  const watch = new RivalWatch({ intervalMs: MINUTE_MS, nowMs: () => nowMs, monotonicMs: () => nowMs });
  return uploadMinutes.map((minute) => {
    nowMs += MINUTE_MS;
    return watch.observe(minute * MINUTE_MS);
  });
}

/** Goal: a node waits only as long as it must, and never mistakes a running writer for a silent one. */
describe('another writer', () => {
  test('that stopped long ago causes no wait', () => expect(activities(90)).toEqual(['silent']));

  test('that has just stopped is silent after two intervals', () =>
    expect(activities(99, 99, 99)).toEqual(['unclear', 'unclear', 'silent']));

  test('whose clock was ahead is silent after two intervals, too', () =>
    expect(activities(900, 900, 900, 900)).toEqual(['unclear', 'unclear', 'unclear', 'silent']));

  test('that uploads once more causes only a pause', () =>
    expect(activities(90, 100, 100, 100, 100)).toEqual([
      'silent',
      'unclear',
      'unclear',
      'unclear',
      'silent',
    ]));

  test('that uploads twice stays active', () =>
    expect(activities(90, 91, 92, 92, 92, 92).slice(2)).toEqual(Array(4).fill('active')));
});
