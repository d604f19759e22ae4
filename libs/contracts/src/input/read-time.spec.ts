import fc from 'fast-check';
import { readTime } from './read-time';

describe('readTime', () => {
  it.each([
    '2027-02-03T06:00:00Z',
    '2027-02-03t06:00:00.000000999z',
    ' "2027-02-03T06:00Z"\r\n',
    '2027-02-03 08:00:00+0200',
    '2027-02-03 08:00:00+02',
    '2027-02-03 08:00:00,000 +02:00',
    '2027-02-03T08:00:00 02:00',
    '2027-02-03 01:00:00\u221205:00',
    '2027-02-03 06:00:00 UTC',
    '2027-02-03 07:00:00 +0100 CET',
    '2027-02-03T07:00:00+01:00[Europe/Berlin]',
    '2027-2-3 11:30 UTC+5:30',
    '2027/02/03 6:00 AM GMT',
    '2027-02-02T24:00:00-06:00',
    '20270203T060000Z',
    'Wed, 03 Feb 2027 06:00:00 GMT',
    'Wed Feb  3 06:00:00 UTC 2027',
    'Wed Feb 3 07:00:00 2027 +0100',
    'Wed Feb 03 2027 07:00:00 GMT+0100 (Central European Standard Time)',
  ])('reads %j like the clean form', (text) => {
    expect(readTime(text)).toEqual({ timeMs: Date.UTC(2027, 1, 3, 6) });
  });

  it('reads every time that JavaScript prints', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: Date.UTC(9999, 11, 31) }), (timeMs) => {
        expect(readTime(new Date(timeMs).toISOString())).toEqual({ timeMs });
      }),
      { seed: 32 },
    );
  });

  it.each([
    ['2027-02-30T00:00:00Z', 'February 2027 has 28 days'],
    ['2100-02-29T00:00:00Z', 'February 2100 has 28 days'],
    ['2027-04-31T00:00:00Z', 'April 2027 has 30 days'],
    ['2027-13-01T00:00:00Z', 'month 13'],
    ['2027-02-03T24:00:01Z', 'hour 24'],
    ['2027-02-03T08:60:00Z', 'minute 60'],
    ['2027-02-03T08:00:00+25:00', 'offset that does not exist'],
    ['2027-02-03T08:00:00', 'has no time zone'],
    ['2027-02-03', 'needs a time of day'],
    ['2027-02-03 08:00 CST', 'ambiguous time zone'],
    ['03/02/2027 08:00Z', 'order of day and month'],
    ['0070-01-01T00:00:00Z', 'earlier than 1970'],
    ['tomorrow', 'RFC 3339'],
    [1801634400, 'RFC 3339'],
  ])('refuses %j and names the cause', (text, cause) => {
    expect(readTime(text).reason).toContain(cause);
  });
});
