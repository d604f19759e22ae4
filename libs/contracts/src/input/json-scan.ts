const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;

/** A double has 15 significant decimal digits. */
const CHARACTERS_ALWAYS_EXACT = 15;

/** The facts about valid JSON text that `JSON.parse` does not report. */
export interface JsonScan {
  /** The deepest nesting of arrays and objects. */
  readonly depth: number;
  /** The start and end of each number that JavaScript would print differently. */
  readonly numbers: readonly (readonly [start: number, end: number])[];
}

/** Scans valid JSON in one pass. */
export function scanJson(text: string): JsonScan {
  const numbers: [number, number][] = [];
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
    } else if (code === MINUS || (code >= ZERO && code <= NINE)) {
      const end = endOfNumber(text, at);
      if (end < 0) numbers.push([at, -end]);
      at = Math.abs(end) - 1;
    }
  }
  return { depth, numbers };
}

/** Index of the quote that closes the string starting at `start`. */
function endOfString(text: string, start: number): number {
  let end = text.indexOf('"', start + 1);
  while (isEscaped(text, end)) end = text.indexOf('"', end + 1);
  return end;
}

function isEscaped(text: string, index: number): boolean {
  let backslashes = 0;
  while (text.charCodeAt(index - 1 - backslashes) === BACKSLASH) backslashes++;
  return backslashes % 2 === 1;
}

/** Returns the index after the number at `start`, negated if JavaScript would print the number differently. */
function endOfNumber(text: string, start: number): number {
  let end = start + 1;
  let hasPoint = false;
  let hasExponent = false;
  for (; end < text.length; end++) {
    const code = text.charCodeAt(end);
    if (code >= ZERO && code <= NINE) continue;
    if (code === POINT) hasPoint = true;
    else if (code === 0x65 || code === 0x45) hasExponent = true;
    else if (code !== MINUS && code !== 0x2b) break;
  }
  if (!hasExponent && end - start <= CHARACTERS_ALWAYS_EXACT) {
    const first = text.charCodeAt(start) === MINUS ? start + 1 : start;
    if (!hasPoint) return first > start && text.charCodeAt(first) === ZERO ? -end : end;
    // JavaScript drops zeros at the end, and prints numbers below 0.000001 with an exponent.
    return text.charCodeAt(end - 1) === ZERO || text.startsWith('0.000000', first) ? -end : end;
  }
  const written = text.slice(start, end);
  return String(Number(written)) === written ? end : -end;
}
