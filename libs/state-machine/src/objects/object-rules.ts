import { utf8Length } from '#codec';
import { LIMITS } from '#contracts';

/** Describes why tags are invalid; `undefined` if they are valid. `__proto__` is a valid key. */
export function tagsError(tags: unknown): string | undefined {
  if (typeof tags !== 'object' || tags === null || Array.isArray(tags))
    return 'must be an object with string values';
  let count = 0;
  for (const key in tags) {
    if (!Object.hasOwn(tags, key)) continue;
    if (++count > LIMITS.tags) return `must have at most ${LIMITS.tags} tags`;
    const value = (tags as Record<string, unknown>)[key];
    if (typeof value !== 'string') return 'must be an object with string values';
    if (!fitsTag(key) || !fitsTag(value))
      return `must have keys and values of at most ${LIMITS.tagBytes} bytes`;
  }
  return undefined;
}

/** Describes why a type is invalid; `undefined` if it is valid. */
export function typeError(type: unknown): string | undefined {
  if (typeof type !== 'string' || type.length === 0) return 'must be a non-empty string';
  return utf8Length(type) > LIMITS.typeBytes ? `must be at most ${LIMITS.typeBytes} bytes` : undefined;
}

/** Describes why a time to live in seconds is invalid; `undefined` if it is valid. */
export function ttlError(seconds: unknown): string | undefined {
  const isTtl =
    Number.isInteger(seconds) && (seconds as number) >= 1 && (seconds as number) <= LIMITS.ttlSeconds;
  return isTtl ? undefined : `must be a whole number from 1 to ${LIMITS.ttlSeconds}`;
}

/** RFC 3339, section 5.6, but only with upper-case letters and with `T` between date and time. */
const RFC_3339 = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}(?:\.\d{1,9})?(?:Z|[+-]\d{2}:\d{2})$/;

/**
 * Parses the time in a patch into milliseconds since 1970; returns `undefined` if it is invalid or earlier. The results
 * are fixed, because logs are replayed. Input is read with `readTime`.
 */
export function parseTime(time: unknown): number | undefined {
  const ms = typeof time === 'string' && RFC_3339.test(time) ? Date.parse(time) : NaN;
  return ms >= 0 ? ms : undefined;
}

/** Describes why a start time is invalid; `undefined` if it is valid. */
export function notBeforeError(time: unknown): string | undefined {
  return parseTime(time) === undefined
    ? 'must be an RFC 3339 time, for example 2026-11-23T10:00:00Z'
    : undefined;
}

/** Describes why a number of attempts is invalid; `undefined` if it is valid. */
export function attemptsError(attempts: unknown): string | undefined {
  const isCount =
    Number.isInteger(attempts) && (attempts as number) >= 0 && (attempts as number) <= LIMITS.attempts;
  return isCount ? undefined : `must be a whole number from 0 to ${LIMITS.attempts}`;
}

/** A string of n characters has at most 3n bytes of UTF-8, so most strings need not be measured. */
function fitsTag(text: string): boolean {
  return text.length * 3 <= LIMITS.tagBytes || utf8Length(text) <= LIMITS.tagBytes;
}
