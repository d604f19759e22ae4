// Values as people type them into variables and options. Each parser returns `undefined` for text that is invalid or
// ambiguous; the caller names the setting and the expected form.

const NUMBER = String.raw`\d+(?:_\d{3})*(?:\.\d+)?`;

const BYTES_PER_UNIT = new Map<string, number>([
  ['', 1],
  ['b', 1],
  ...['k', 'm', 'g', 't'].flatMap((prefix, at): [string, number][] => [
    [`${prefix}b`, 1_000 ** (at + 1)],
    [`${prefix}ib`, 1_024 ** (at + 1)],
    [`${prefix}i`, 1_024 ** (at + 1)],
  ]),
]);

const MS_PER_UNIT = new Map(
  Object.entries({
    'ms msec millisecond milliseconds': 1,
    's sec secs second seconds': 1_000,
    'm min mins minute minutes': 60_000,
    'h hr hrs hour hours': 3_600_000,
    'd day days': 86_400_000,
    'w week weeks': 604_800_000,
  }).flatMap(([units, ms]) => units.split(' ').map((unit) => [unit, ms] as const)),
);

/** Longer than any valid quantity. It bounds the work of the patterns. */
const MAX_CHARACTERS = 64;

/**
 * Parses `1048576`, `1MiB`, `1Mi` or `1.5 GB`. `MiB` counts in powers of 1024, `MB` in powers of 1000. A bare `M` is
 * ambiguous: Docker reads it as the first, Kubernetes as the second.
 */
export function parseBytes(text: string): number | undefined {
  if (text.length > MAX_CHARACTERS) return undefined;
  const [, count, unit = ''] = new RegExp(`^(${NUMBER}) *([a-z]*)$`).exec(text.trim().toLowerCase()) ?? [];
  const size = BYTES_PER_UNIT.get(unit);
  return count === undefined || size === undefined ? undefined : scaled(count, size);
}

/** Formats a size with its largest unit: `1.5 MiB`. */
export function describeBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${Number((bytes / 1_024 ** power).toFixed(1))} ${units[power]}`;
}

/**
 * Parses `500ms`, `7d`, `1.5 hours` or `1h30m` into whole milliseconds. A number without a unit counts in `unitMs`.
 * `1M` is ambiguous: it may be a minute or a month.
 */
export function parseDurationMs(text: string, unitMs = 1_000): number | undefined {
  const trimmed = text.trim();
  if (trimmed.length > MAX_CHARACTERS || /^[\d.]+ *M$/.test(trimmed)) return undefined;
  if (new RegExp(`^${NUMBER}$`).test(trimmed)) return scaled(trimmed, unitMs);
  const parts = [...trimmed.toLowerCase().matchAll(new RegExp(`(${NUMBER}) *([a-z]+) *`, 'gy'))];
  if (parts.length === 0 || parts.map(([part]) => part).join('').length < trimmed.length) return undefined;
  let total = 0;
  for (const [, count = '', unit = ''] of parts) total += scaled(count, MS_PER_UNIT.get(unit) ?? NaN) ?? NaN;
  return Number.isSafeInteger(total) ? total : undefined;
}

/** Parses `true`, `1`, `yes`, `on` and their opposites, in any case. */
export function parseSwitch(text: string): boolean | undefined {
  const word = text.trim().toLowerCase();
  if (['true', '1', 'yes', 'on'].includes(word)) return true;
  return ['false', '0', 'no', 'off'].includes(word) ? false : undefined;
}

/**
 * Removes the characters that environment files leave around a value: whitespace, the CR of a Windows line ending, a
 * byte order mark, and the quotes that `docker run --env-file` keeps.
 */
export function unquoted(text: string): string {
  const trimmed = text.trim();
  return /^(?:"([^"]*)"|'([^']*)')$/.exec(trimmed)?.slice(1).join('').trim() ?? trimmed;
}

/** `1.000` is ambiguous: in much of the world it means a thousand. A fraction of the smallest unit is invalid. */
function scaled(count: string, factor: number): number | undefined {
  if (/^[1-9]\d{0,2}\.\d{3}$/.test(count) || (factor === 1 && count.includes('.'))) return undefined;
  const value = Math.round(Number(count.replaceAll('_', '')) * factor);
  return Number.isSafeInteger(value) ? value : undefined;
}
