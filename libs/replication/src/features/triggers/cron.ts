// The times of a cron expression in a zone. The library finds the local times, and `zones.ts` maps them to instants.
import { Cron, CronPattern } from 'croner';
import { type Zone, zoneNamed } from './zones';

const REMEMBERED_EXPRESSIONS = 1_024;
const MOST_FIELDS = 6;

interface Expression {
  readonly cron: Cron;
  /** It matches every hour, so it describes an interval rather than a time of the day. */
  readonly isHourly: boolean;
}

const expressions = new Map<string, Expression>();

/** Throws if the text is no cron expression. */
function expressionOf(text: string): Expression {
  const known = expressions.get(text);
  if (known) return known;
  // The library also accepts years, and reads a text with a colon as a date.
  if (text.trim().split(/\s+/).length > MOST_FIELDS || text.includes(':'))
    throw new RangeError('it must have five fields, or six with the seconds first');
  const isHourly = new CronPattern(text).hour.every(Boolean);
  const expression = { cron: new Cron(text, { utcOffset: 0 }), isHourly };
  if (expressions.size === REMEMBERED_EXPRESSIONS) expressions.clear();
  expressions.set(text, expression);
  return expression;
}

/**
 * Returns the first time of an expression after an instant; `undefined` if there is none. A local time that the zone skips
 * fires at the end of the gap, and one that it repeats fires once. Throws if the expression or the zone is invalid.
 */
export function nextCronMs(text: string, zoneName: string, afterMs: number): number | undefined {
  const { cron, isHourly } = expressionOf(text);
  const zone = zoneNamed(zoneName);
  if (isHourly) return nextInAnyHour(cron, zone, afterMs);
  let localMs = nextLocalMs(cron, afterMs + zone.offsetAt(afterMs));
  while (localMs !== undefined && zone.firstInstantOf(localMs) <= afterMs)
    localMs = nextLocalMs(cron, localMs);
  return localMs === undefined ? undefined : zone.firstInstantOf(localMs);
}

/** Follows the local clock through a change of its offset, so that a repeated hour fires twice. */
function nextInAnyHour(cron: Cron, zone: Zone, afterMs: number): number | undefined {
  for (let fromMs = afterMs + 1; ;) {
    const offset = zone.offsetAt(fromMs);
    const localMs = nextLocalMs(cron, fromMs + offset - 1);
    if (localMs === undefined) return undefined;
    if (zone.offsetAt(localMs - offset) === offset) return localMs - offset;
    fromMs = zone.changeBetween(fromMs, localMs - offset);
  }
}

const nextLocalMs = (cron: Cron, afterMs: number): number | undefined =>
  cron.nextRun(new Date(afterMs))?.getTime();
