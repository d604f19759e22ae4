// JSON omits `undefined`, and the server treats `null` as omitted. A condition without a value would therefore match more
// objects than the program intends, for example those of all users.
import { ConfigurationError } from './errors.js';
import type { BatchOperation, Filter } from './objects.js';
import type { WriteOptions } from './request-options.js';

const FILTER_FIELDS = ['tags', 'type', 'prefix', 'id', 'where'] as const;

/** Throws if a filter, or one of its conditions, has no value. Only in `where` is `null` a value. */
export function checkFilter(filter: Partial<Record<keyof Filter, unknown>> | undefined): void {
  checkValue(filter, 'filter', false, 0);
  for (const name of FILTER_FIELDS) {
    if (!(name in (filter as object))) continue;
    const value = filter?.[name];
    checkValue(value, name, false, name === 'where' ? 0 : 1);
    if (name === 'where') checkValue(value, name, true, MAX_DEPTH);
  }
}

/** Throws if a condition of a write has no value. */
export function checkWriteOptions(options: WriteOptions): void {
  checkVersion(options, 'ifMatch', 'ifNoneMatch', '');
  if ('lease' in options) checkValue(options.lease, 'lease', false, 0);
}

/** Throws if a condition of an operation has no value. */
export function checkOperations(operations: readonly BatchOperation[]): void {
  operations.forEach((operation, at) => checkVersion(operation, 'if_match', 'if_none_match', `ops[${at}].`));
}

/** One of the two conditions is enough: `{ ifMatch: old?.commit_seq, ifNoneMatch: old ? undefined : '*' }`. */
function checkVersion(conditions: object, match: string, noneMatch: string, path: string): void {
  const values = conditions as Readonly<Record<string, unknown>>;
  if ((values[match] ?? undefined) !== undefined || values[noneMatch]) return;
  for (const name of [match, noneMatch]) if (name in values) checkValue(values[name], path + name, false, 0);
}

/** The server rejects deeper values, and this ends a cycle. */
const MAX_DEPTH = 256;

function checkValue(value: unknown, path: string, allowsNull: boolean, depth: number): void {
  const kind = value === null ? 'null' : value instanceof Map ? 'a Map' : typeof value;
  if (kind === 'undefined' || (kind === 'null' && !allowsNull))
    throw new ConfigurationError(`the condition "${path}" is ${kind}; set or omit it`);
  if (kind === 'function' || kind === 'symbol' || kind === 'a Map' || value instanceof Promise)
    throw new ConfigurationError(`the condition "${path}" has no JSON representation; use plain values`);
  if (kind !== 'object' || depth === 0) return;
  for (const [name, member] of Object.entries(value as object))
    checkValue(member, `${path}.${name}`, allowsNull, depth - 1);
}
