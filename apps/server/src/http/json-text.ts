import { isAscii, isUtf8 } from 'node:buffer';
import { decodeText, InputError, JsonLimitError, readJson, StateError } from '#contracts';
import { invalidField } from './errors';

export const JSON_CONTENT_TYPE = 'application/json; charset=utf-8';

const SURROGATE_ESCAPE = /\\u[dD][89a-fA-F]/;

/**
 * The members of requests that hold data of the client: bodies, conditions, and the values of a JSON Patch and of runs.
 * All other numbers are parameters, so `"limit": 10.0` means 10.
 */
const CLIENT_DATA = { exact: new Set(['body', 'where', 'value', 'input', 'output', 'data']) };

/** The ways in which the JSON of a route may exceed the rules. */
export interface JsonAllowance {
  /** Further levels of nesting. */
  readonly depth?: number;
  /** The route itself refuses them where they can't be stored. */
  readonly hasLoneSurrogates?: true;
}

/**
 * Parses a request's JSON. Numbers in the client's data stay as written, so that data is serialized with
 * `stringifyExactJson`. Rejects nesting past the limit, numbers beyond the range of doubles, and lone surrogates. Throws
 * `invalid_json` or `invalid_request`.
 */
export function parseJson(
  text: string,
  { depth: extraDepth, hasLoneSurrogates }: JsonAllowance = {},
): unknown {
  let value: unknown;
  try {
    value = readJson(text, extraDepth ? { extraDepth, ...CLIENT_DATA } : CLIENT_DATA);
  } catch (error) {
    throw invalidJson(error);
  }
  // Lone surrogates can only come from escapes: the text itself was decoded from valid Unicode.
  if (!hasLoneSurrogates && SURROGATE_ESCAPE.test(text)) refuseLoneSurrogates(value, '');
  return value;
}

/** Treats an empty body as absent, because some clients send a content type with every `DELETE`. */
export function parseJsonBytes(bytes: Buffer, allowed?: JsonAllowance): unknown {
  if (bytes.length === 0) return undefined;
  // In UTF-16, one of the first two bytes is zero.
  if (bytes[0] !== 0 && bytes[1] !== 0) {
    if (isAscii(bytes)) return parseJson(bytes.toString('latin1'), allowed);
    if (isUtf8(bytes)) return parseJson(bytes.toString('utf8'), allowed);
  }
  try {
    return parseJson(decodeText(bytes), allowed);
  } catch (error) {
    throw invalidJson(error);
  }
}

/** Converts an error of `readJson` or `decodeText` into the error of a request. */
export function invalidJson(error: unknown): unknown {
  if (error instanceof JsonLimitError) return invalidField('body', error.message);
  if (!(error instanceof InputError)) return error;
  return new StateError('invalid_json', `The body is not valid JSON: ${error.message}`);
}

export function refuseLoneSurrogates(value: unknown, field: string): void {
  if (typeof value === 'string') {
    if (!isWellFormed(value)) throw invalidField(field || 'body', 'must not contain a lone surrogate');
  } else if (Array.isArray(value)) {
    value.forEach((item, index) => refuseLoneSurrogates(item, `${field}[${index}]`));
  } else if (typeof value === 'object' && value !== null) {
    for (const [key, member] of Object.entries(value)) {
      if (!isWellFormed(key))
        throw invalidField(field || 'body', 'must not have a key with a lone surrogate');
      refuseLoneSurrogates(member, field ? `${field}.${key}` : key);
    }
  }
}

const LONE_SURROGATE = /\p{Surrogate}/u;

/** Whether a string contains no lone surrogate; only then does UTF-8 preserve it. */
export function isWellFormed(text: string): boolean {
  return !LONE_SURROGATE.test(text);
}
