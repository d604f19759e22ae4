const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;

/** A double has 15 significant decimal digits. */
const CHARACTERS_ALWAYS_EXACT = 15;
/** Without an exponent, a number needs more digits than this to exceed the range of doubles. */
const DIGITS_IN_RANGE = 308;

/** The facts about JSON text that `JSON.parse` does not report. */
export interface JsonScan {
  /** The deepest nesting of arrays and objects. */
  readonly depth: number;
  /** The offsets of the numbers that JavaScript would print differently. */
  readonly written: readonly number[];
  /** The offset of the first number beyond the range of doubles. */
  readonly infinite: number | undefined;
}

/** Scans JSON in one pass. The result for invalid JSON is arbitrary. */
export function scanJson(text: string): JsonScan {
  const written: number[] = [];
  let infinite: number | undefined;
  let level = 0;
  let depth = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      at = endOfString(text, at);
    } else if (code === 0x7b || code === 0x5b) {
      if (++level > depth) depth = level;
    } else if (code === 0x7d || code === 0x5d) {
      level--;
    } else if (startsNumber(code)) {
      const plainEnd = endOfDigits(text, at);
      const end = endOfNumber(text, plainEnd);
      const hasExponent = end > plainEnd;
      if (
        hasExponent || end - at > CHARACTERS_ALWAYS_EXACT
          ? isLongChanged(text.slice(at, end))
          : isShortChanged(text, at, end)
      ) {
        written.push(at);
        if ((hasExponent || end - at > DIGITS_IN_RANGE) && !Number.isFinite(Number(text.slice(at, end))))
          infinite ??= at;
      }
      at = end - 1;
    }
  }
  return { depth, written, infinite };
}

export const startsNumber = (code: number): boolean => (code >= ZERO && code <= NINE) || code === MINUS;

/** Index of the quote that closes the string starting at `start`, or the end of the text. */
export function endOfString(text: string, start: number): number {
  let end = text.indexOf('"', start + 1);
  while (isEscaped(text, end)) end = text.indexOf('"', end + 1);
  return end === -1 ? text.length : end;
}

function isEscaped(text: string, index: number): boolean {
  let backslashes = 0;
  while (text.charCodeAt(index - 1 - backslashes) === BACKSLASH) backslashes++;
  return backslashes % 2 === 1;
}

/** Returns the index after the sign, the digits and the point of the number at `start`. */
function endOfDigits(text: string, start: number): number {
  let end = start + 1;
  for (; end < text.length; end++) {
    const code = text.charCodeAt(end);
    if ((code < ZERO || code > NINE) && code !== POINT) break;
  }
  return end;
}

/** Returns the index after the number that contains `at`, or that ends there. */
export function endOfNumber(text: string, at: number): number {
  let end = at;
  for (; end < text.length; end++) {
    const code = text.charCodeAt(end);
    if (!startsNumber(code) && code !== POINT && code !== 0x65 && code !== 0x45 && code !== 0x2b) break;
  }
  return end;
}

const isLongChanged = (number: string): boolean => String(Number(number)) !== number;

/** JavaScript prints -0 as 0, drops zeros at the end of a fraction, and prints numbers below 0.000001 with an exponent. */
function isShortChanged(text: string, start: number, end: number): boolean {
  const first = text.charCodeAt(start) === MINUS ? start + 1 : start;
  if (text.charCodeAt(end - 1) !== ZERO) return end - first > 8 && text.startsWith('0.000000', first);
  for (let at = first; at < end; at++) if (text.charCodeAt(at) === POINT) return true;
  return first > start && text.charCodeAt(first) === ZERO;
}
