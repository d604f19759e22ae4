import { LIMITS } from '../limits';
import { type JsonScan, scanJson } from './json-scan';
import { findSyntaxError } from './json-syntax';
import { decodeText, InputError, positionIn } from './read-text';
import { withWrittenNumbers } from './written-numbers';

interface ReadJsonOptions {
  /**
   * Keeps numbers as written, as `JsonNumber`: all of them, or those inside members with these names. Other numbers are
   * doubles.
   */
  readonly exact?: true | ReadonlySet<string>;
  /** The line of the file at which the text begins. */
  readonly firstLine?: number;
  /** The column at which the text begins in that line. */
  readonly firstColumn?: number;
  /** Levels by which the text may exceed the limit of nesting. */
  readonly extraDepth?: number;
}

/**
 * Reads JSON that a person saved, typed or sent, in any encoding that `decodeText` supports. `__proto__` is an ordinary
 * key. Throws an {@link InputError} with the line, the column and the cause. It never quotes the input, which may be
 * secret.
 */
export function readJson(
  input: Uint8Array | string,
  { exact, firstLine = 1, firstColumn = 1, extraDepth }: ReadJsonOptions = {},
): unknown {
  let text = typeof input === 'string' ? input : decodeText(input);
  if (text.charCodeAt(0) === 0xfeff) text = text.slice(1);
  const position = (offset: number): string =>
    positionIn(
      '\n'.repeat(firstLine - 1) + ' '.repeat(firstColumn - 1) + text,
      firstLine + firstColumn - 2 + offset,
    );
  const scan = scanWithinDepth(text, extraDepth);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    const { offset, cause } = findSyntaxError(text);
    throw new InputError(`${position(offset)}: ${cause}`);
  }
  if (scan.infinite !== undefined)
    throw new JsonLimitError(
      `${position(scan.infinite)}: the number is out of range: most programs read it as Infinity. Write it as a string.`,
    );
  return exact ? withWrittenNumbers(value, text, scan, exact === true ? undefined : exact) : value;
}

/** Throws a {@link JsonLimitError} for deep nesting. Call it before `JSON.parse`, which is slow for such text. */
export function scanWithinDepth(text: string, extraDepth = 0): JsonScan {
  const scan = scanJson(text);
  if (scan.depth > LIMITS.jsonDepth + extraDepth)
    throw new JsonLimitError(`must not be nested deeper than ${LIMITS.jsonDepth} levels`);
  return scan;
}

/** JSON that exceeds the limit of nesting or the range of doubles. */
export class JsonLimitError extends InputError {}
