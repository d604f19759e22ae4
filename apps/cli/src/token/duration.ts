import { parseBytes, parseDurationMs } from '#contracts';
import { UsageError } from '../terminal';

const UNIT_SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 };

/** Parses `90s`, `1h30m`, `7 days` or plain seconds into whole seconds. */
export function durationSeconds(text: string, option: string, least: 0 | 1 = 1): number {
  const seconds = (parseDurationMs(text) ?? NaN) / 1_000;
  if (Number.isInteger(seconds) && seconds >= least) return seconds;
  const problem = Number.isNaN(seconds) ? '' : ` of whole seconds${least === 0 ? '' : ', at least 1'}`;
  throw new UsageError(
    `${option}: ${JSON.stringify(text)} is not a duration${problem}. Example: ${option} 12h`,
  );
}

/** Parses `65536`, `64KiB` or `1.5 GB` into bytes. */
export function sizeBytes(text: string, option: string, least: 0 | 1 = 1): number {
  const bytes = parseBytes(text);
  if (bytes !== undefined && bytes >= least) return bytes;
  throw new UsageError(
    `${option}: ${JSON.stringify(text)} is not a size${least === 0 ? '' : ' of at least 1 byte'}. Give bytes, or a unit such as KiB, MiB or GB. Example: ${option} 1MiB`,
  );
}

/** Formats a duration with its two largest units: `2 h 5 m`. */
export function describeSeconds(seconds: number): string {
  let rest = Math.max(0, Math.round(seconds));
  const parts: string[] = [];
  for (const unit of ['d', 'h', 'm', 's']) {
    const size = UNIT_SECONDS[unit] ?? 1;
    const count = Math.floor(rest / size);
    rest -= count * size;
    if (count > 0) parts.push(`${count} ${unit}`);
  }
  return parts.slice(0, 2).join(' ') || '0 s';
}
