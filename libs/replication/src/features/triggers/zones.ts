// Converts between instants and the local times of a zone. A local time is a number of milliseconds, as if it were UTC.
const SECOND_MS = 1_000;
const DAY_MS = 86_400_000;
const REMEMBERED_DAYS = 1_024;
const OFFSET = /GMT(?:([+-])(\d\d):(\d\d)(?::(\d\d))?)?$/;

const zones = new Map<string, Zone>();

/** Throws `RangeError` for an unknown name. */
export function zoneNamed(name: string): Zone {
  const key = name.toLowerCase();
  const zone = zones.get(key) ?? new Zone(name);
  zones.set(key, zone);
  return zone;
}

export class Zone {
  private readonly format: Intl.DateTimeFormat;
  /** The offsets at the beginnings of days. `Intl` is ten times slower than the search for the next time of a schedule. */
  private readonly days = new Map<number, number>();

  constructor(timeZone: string) {
    this.format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  }

  offsetAt(ms: number): number {
    const day = Math.floor(ms / DAY_MS);
    const offset = this.offsetOfDay(day);
    return offset === this.offsetOfDay(day + 1) ? offset : this.lookUp(ms);
  }

  /** Returns the first instant with a local time. If the zone skips that time, it is the end of the gap. */
  firstInstantOf(localMs: number): number {
    const before = this.offsetAt(localMs - DAY_MS);
    const after = this.offsetAt(localMs + DAY_MS);
    const offset = [before, after].find((candidate) => this.offsetAt(localMs - candidate) === candidate);
    return offset === undefined ? this.changeBetween(localMs - after, localMs - before) : localMs - offset;
  }

  /** Returns an instant at which the offset changes. The two instants must have different offsets. */
  changeBetween(fromMs: number, toMs: number): number {
    const offset = this.offsetAt(fromMs);
    let low = Math.floor(fromMs / SECOND_MS);
    let high = Math.floor(toMs / SECOND_MS);
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.offsetAt(middle * SECOND_MS) === offset) low = middle;
      else high = middle;
    }
    return high * SECOND_MS;
  }

  private offsetOfDay(day: number): number {
    const known = this.days.get(day);
    if (known !== undefined) return known;
    if (this.days.size === REMEMBERED_DAYS) this.days.clear();
    const offset = this.lookUp(day * DAY_MS);
    this.days.set(day, offset);
    return offset;
  }

  private lookUp(ms: number): number {
    const [, sign, hours = 0, minutes = 0, seconds = 0] = OFFSET.exec(this.format.format(ms)) ?? [];
    const size = ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * SECOND_MS;
    return sign === '-' ? -size : size;
  }
}
