import { ConfigurationError } from './errors.js';

/** A registered symbol, so that the ES module and the CommonJS module of this package accept each other's numbers. */
const TEXT: unique symbol = Symbol.for('agentstate.json-number');
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

/** A number that is written with exactly this text, such as `1.0`. A client with `exactNumbers` also returns these. */
export class JsonNumber {
  /** Throws a {@link ConfigurationError} if the text is not a JSON number. */
  constructor(
    /** The number as JSON. */
    readonly text: string,
  ) {
    if (!NUMBER.test(text)) throw new ConfigurationError(`${JSON.stringify(text)} is not a JSON number`);
    Object.defineProperty(this, TEXT, { value: text });
  }

  /** Returns the nearest double. */
  valueOf(): number {
    return Number(this.text);
  }

  /** Returns the text. */
  toString(): string {
    return this.text;
  }

  /** Returns the nearest double for `JSON.stringify`. {@link stringifyJson} writes the text. */
  toJSON(): number {
    return this.valueOf();
  }
}

const textOf = (value: unknown): string | undefined => (value as { [TEXT]?: string } | null)?.[TEXT];

/** 2^53 has 16 digits. */
const MAY_HAVE_BIGINT = /(?:^|[\s:,[-])\d{16}/;
/** Most texts fail this test, in a quarter of the time: V8 skips ahead only by characters that are spelled out. */
const SIXTEEN_DIGITS = /\d\d\d\d\d\d\d\d\d{8}/;
const INTEGER = /^-?\d+$/;

const isBigint = (text: string): boolean =>
  text.length > 15 && INTEGER.test(text) && !Number.isSafeInteger(Number(text));
const isPrintedDifferently = (text: string): boolean => String(Number(text)) !== text || isBigint(text);

/**
 * Like `JSON.parse`, but returns integers beyond 2^53 as `bigint`. With `exactNumbers`, these and all numbers that
 * JavaScript would print differently are a {@link JsonNumber}.
 */
export function parseJson(text: string, exactNumbers = false): unknown {
  const value: unknown = JSON.parse(text);
  if (!exactNumbers && !(SIXTEEN_DIGITS.test(text) && MAY_HAVE_BIGINT.test(text))) return value;
  const quoted = withQuotedNumbers(text, exactNumbers ? isPrintedDifferently : isBigint);
  if (quoted.length === text.length) return value;
  return revived(value, JSON.parse(quoted), exactNumbers ? (number) => new JsonNumber(number) : BigInt);
}

/** Turns the selected numbers of valid JSON into strings. Not every runtime passes their text to a reviver. */
function withQuotedNumbers(text: string, isSelected: (number: string) => boolean): string {
  let isInString = false;
  // One pattern for a whole string would overflow the stack on a long one.
  return text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    else if (!isInString && isSelected(token)) return `"${token}"`;
    return token;
  });
}

type Members = Record<string, unknown>;

/** Replaces, in place, each number of `value` that is a string in `quoted`. */
function revived(value: unknown, quoted: unknown, convert: (number: string) => unknown): unknown {
  if (typeof value === 'number' && typeof quoted === 'string') return convert(quoted);
  if (typeof value !== 'object' || value === null) return value;
  for (const [key, member] of Object.entries(value))
    (value as Members)[key] = revived(member, (quoted as Members)[key], convert);
  return value;
}

/**
 * Like `JSON.stringify`, but writes a `bigint` or a {@link JsonNumber} as a number. A `number` beyond 2^53 gets an
 * exponent, so that it is read as a `number` again. Throws a {@link ConfigurationError} for NaN and Infinity, which
 * `JSON.stringify` turns into `null`.
 */
export function stringifyJson(value: unknown, indent?: number): string {
  if (isOrdinary(value, 0)) return JSON.stringify(value, undefined, indent);
  const mark = `number ${Math.random().toString(36).slice(2)}${Math.random().toString(36).slice(2)} `;
  const json = JSON.stringify(
    value,
    function (this: Members, key, converted: unknown) {
      const text = numberText(this[key], converted, key);
      return text === undefined ? converted : mark + text;
    },
    indent,
  ) as string | undefined;
  return json?.replace(new RegExp(`"${mark}([^"]+)"`, 'g'), '$1') as string;
}

/** `converted` is the result of the value's `toJSON`, which some programs also define for `bigint`. */
function numberText(given: unknown, converted: unknown, key: string): string | undefined {
  if (typeof given === 'bigint') return String(given);
  if (typeof converted === 'bigint') return String(converted);
  const text = textOf(given);
  if (text !== undefined || typeof converted !== 'number') return text;
  if (Number.isFinite(converted))
    return Math.abs(converted) > Number.MAX_SAFE_INTEGER ? converted.toExponential() : undefined;
  const where = key === '' ? '' : ` (in ${JSON.stringify(key)})`;
  throw new ConfigurationError(`${converted}${where} is not a JSON number; use null or a string`);
}

/** Deeper values may be circular, which `JSON.stringify` reports. */
const MAX_DEPTH = 256;

/** Whether `JSON.stringify` writes the value correctly. This check is much faster than a replacer. */
function isOrdinary(value: unknown, depth: number): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null) return typeof value !== 'bigint';
  if (depth > MAX_DEPTH || typeof (value as Members)['toJSON'] === 'function') return false;
  if (Array.isArray(value)) return value.every((item) => isOrdinary(item, depth + 1));
  for (const key in value) if (!isOrdinary((value as Members)[key], depth + 1)) return false;
  return true;
}
