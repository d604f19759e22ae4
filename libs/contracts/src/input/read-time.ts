/** Milliseconds since 1970, or the reason why a text is no time. A reason follows the name of the field or option. */
export type ReadTime =
  | { readonly timeMs: number; readonly reason?: undefined }
  | { readonly timeMs?: undefined; readonly reason: string };

const EXAMPLE = 'for example 2026-11-23T10:00:00Z';
const MONTHS = 'January February March April May June July August September October November December'.split(
  ' ',
);

const CLOCK = String.raw`(?<hour>\d{1,2}):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?(?: ?(?<half>[ap]m))?`;
const WEEKDAY = '(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?';
const FORMS: readonly RegExp[] = [
  // RFC 3339 and ISO 8601, as databases and most languages print them.
  String.raw`(?<year>\d{4})[-/](?<month>\d\d?)[-/](?<day>\d\d?)(?:[t _]${CLOCK}(?<zone>.*))?`,
  String.raw`(?<year>\d{4})(?<month>\d\d)(?<day>\d\d)t(?<hour>\d\d)(?<minute>\d\d)(?:(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?(?<zone>.*)`,
  // HTTP and e-mail (RFC 5322).
  String.raw`${WEEKDAY}(?<day>\d\d?) (?<month>[a-z]{3,9}) (?<year>\d{4}),? ${CLOCK}(?<zone>.*)`,
  // JavaScript's `Date`.
  String.raw`${WEEKDAY}(?<month>[a-z]{3,9}) (?<day>\d\d?),? (?<year>\d{4}),? ${CLOCK}(?<zone>.*)`,
  // The `date` command, and Git.
  String.raw`${WEEKDAY}(?<month>[a-z]{3,9}) (?<day>\d\d?) ${CLOCK}(?<zone>.*) (?<year>\d{4})(?<lateZone> .*)?`,
].map((form) => new RegExp(`^${form}$`, 'i'));

/** A name may follow an offset. A plus sign that was not percent-encoded in a URL arrives as a space. */
const ZONE =
  /^(?: ?(?:z|utc|gmt)| ?(?:utc|gmt)?(?<sign>[+-]| (?=\d\d:?\d\d))(?<hours>\d\d?)(?::?(?<minutes>\d\d))?)(?: [a-z]{3,5}| \(.*\)|\[.*\])?$/i;
const MAX_CHARACTERS = 128;

/**
 * Reads a time as people type it and programs print it. It needs a time of day and an offset from UTC, because the time
 * zone of the person is unknown. Dates that don't exist are refused.
 */
export function readTime(input: unknown): ReadTime {
  const text = typeof input === 'string' && input.length <= MAX_CHARACTERS ? cleaned(input) : '';
  const parts = FORMS.map((form) => form.exec(text)?.groups).find(Boolean);
  if (!parts) {
    if (/^\d\d?[./-]\d\d?[./-]\d{2,4}/.test(text))
      return {
        reason: `must begin with the year, because the order of day and month is ambiguous; ${EXAMPLE}`,
      };
    return { reason: `must be an RFC 3339 time, ${EXAMPLE}` };
  }
  const dayMs = readDate(parts);
  if (typeof dayMs === 'string') return { reason: dayMs };
  const clockMs = readClock(parts);
  if (typeof clockMs === 'string') return { reason: clockMs };
  const offsetMs = readOffset(`${parts['zone'] ?? ''}${parts['lateZone'] ?? ''}`);
  if (typeof offsetMs === 'string') return { reason: offsetMs };
  const timeMs = dayMs + clockMs - offsetMs;
  return timeMs >= 0 ? { timeMs } : { reason: 'must not be earlier than 1970' };
}

type Parts = Readonly<Record<string, string | undefined>>;

function cleaned(text: string): string {
  return text
    .trim()
    .replace(/^(["'])(.*)\1$/, '$2')
    .replace(/\s+/g, ' ')
    .replace(/[\u2010-\u2013\u2212]/g, '-');
}

function readDate({ year = '', month = '', day = '' }: Parts): number | string {
  const index = /^\d/.test(month)
    ? Number(month) - 1
    : MONTHS.findIndex((name) => name.toLowerCase().startsWith(month.toLowerCase()));
  if (MONTHS[index] === undefined) return `has the month ${month}, which does not exist`;
  // `Date.UTC` would read the years 0 to 99 as 1900 to 1999.
  const fullYear = Math.max(Number(year), 100);
  const days = new Date(Date.UTC(fullYear, index + 1, 0)).getUTCDate();
  if (Number(day) < 1 || Number(day) > days)
    return `has the day ${day}, but ${MONTHS[index]} ${year} has ${days} days`;
  return Date.UTC(fullYear, index, Number(day));
}

function readClock({ hour, minute = '', second = '0', fraction = '', half }: Parts): number | string {
  if (hour === undefined) return `needs a time of day and a time zone, ${EXAMPLE}`;
  if (Number(minute) > 59) return `has the minute ${minute}, which does not exist`;
  // Second 60 is a leap second.
  if (Number(second) > (minute === '59' ? 60 : 59)) return `has the second ${second}, which does not exist`;
  const withinHourMs =
    Number(minute) * 60_000 + Number(second) * 1_000 + Number(fraction.padEnd(3, '0').slice(0, 3));
  const lastHour = half ? 12 : withinHourMs === 0 ? 24 : 23;
  if (Number(hour) > lastHour) return `has the hour ${hour}, which does not exist`;
  const hours = half ? (Number(hour) % 12) + (half.toLowerCase() === 'pm' ? 12 : 0) : Number(hour);
  return hours * 3_600_000 + withinHourMs;
}

function readOffset(zone: string): number | string {
  const fix = 'end it with Z for UTC, or with an offset such as +02:00';
  if (zone === '') return `has no time zone; ${fix}`;
  const found = ZONE.exec(zone);
  if (!found) return `has an unknown or ambiguous time zone after the time of day; ${fix}`;
  const { sign, hours = '0', minutes = '0' } = found.groups as Parts;
  if (Number(hours) > 23 || Number(minutes) > 59) return `has an offset that does not exist; ${fix}`;
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}
