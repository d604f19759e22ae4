import { LIMITS } from '#contracts';
import { nextCronMs } from './cron';
import { dueTimes } from './due-times';

/** Goal: schedules follow the local clock through changes of its offset. Method: known days of several zones. */
function timesOf(cron: string, zone: string, after: string, count: number): string[] {
  let ms = Date.parse(after);
  return Array.from({ length: count }, () =>
    new Date((ms = nextCronMs(cron, zone, ms)!)).toISOString().slice(5, 16),
  );
}

it.each([
  [
    'a missing time',
    '30 2 * * *',
    'Europe/Berlin',
    '2027-03-27T00:00Z',
    ['03-27T01:30', '03-28T01:00', '03-29T00:30'],
  ],
  ['two missing times', '0,30 2 * * *', 'Europe/Berlin', '2027-03-28T00:00Z', ['03-28T01:00', '03-29T00:00']],
  ['a repeated time', '30 2 * * *', 'Europe/Berlin', '2027-10-31T00:00Z', ['10-31T00:30', '11-01T01:30']],
  ['a start in the repeated hour', '30 2 * * *', 'Europe/Berlin', '2027-10-31T01:10Z', ['11-01T01:30']],
  [
    'an interval in a gap',
    '30 * * * *',
    'Europe/Berlin',
    '2027-03-28T00:00Z',
    ['03-28T00:30', '03-28T01:30', '03-28T02:30'],
  ],
  [
    'an interval in a repetition',
    '*/30 * * * *',
    'Europe/Berlin',
    '2027-10-31T00:10Z',
    ['10-31T00:30', '10-31T01:00', '10-31T01:30', '10-31T02:00'],
  ],
  [
    'a missing midnight',
    '0 0 * * *',
    'America/Santiago',
    '2027-09-04T00:00Z',
    ['09-04T04:00', '09-05T04:00', '09-06T03:00'],
  ],
  [
    'a gap of half an hour',
    '15 2 * * *',
    'Australia/Lord_Howe',
    '2027-10-02T00:00Z',
    ['10-02T15:30', '10-03T15:15'],
  ],
  ['a leap day', '0 9 29 2 *', 'Asia/Kathmandu', '2027-01-01T00:00Z', ['02-29T03:15']],
])('handles %s', (_, cron, zone, after, expected) => {
  expect(timesOf(cron, zone, after, expected.length)).toEqual(expected);
});

it.each([{ cron: '* * * * *' }, { every_seconds: 60 }])('finds the last missed time of %j', (definition) => {
  const firstMs = Date.parse('2027-01-01T00:00Z');
  const after = (minutes: number): number => firstMs + minutes * 60_000;
  expect(dueTimes(definition, firstMs, after(9.5))).toEqual({
    dueMs: after(9),
    missed: 9,
    nextMs: after(10),
  });
  expect(dueTimes(definition, firstMs, after(500_000))).toEqual({
    dueMs: after(500_000),
    missed: LIMITS.triggerMissed,
    nextMs: after(500_001),
  });
});
