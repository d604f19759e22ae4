// JSON omits `undefined`, and the server treats `null` as omitted. A condition without a value would therefore match more
// objects than the program intends, for example those of all users.
import type { BatchSend } from './batch-sends.js';
import { ConfigurationError } from './errors.js';
import type { BatchOperation, Filter } from './objects.js';
import type { WriteOptions } from './request-options.js';

const FILTER_FIELDS = ['tags', 'type', 'prefix', 'id', 'where'] as const;

type Conditions = Partial<Record<keyof Filter, unknown>>;

/** Throws if the filter of a deletion, erasure, claim or search, or one of its conditions, has no value. */
export function checkFilter(filter: Conditions | undefined): void {
  checkValue(filter, 'filter', false, 0);
  for (const name of FILTER_FIELDS)
    if (name in (filter as object)) checkValue(filter?.[name], name, false, 0);
  checkReadFilter(filter);
}

/** A plain read treats a field without a value as omitted, but not a value inside it. In `where`, `null` is a value. */
export function checkReadFilter(filter: Conditions | undefined): void {
  for (const name of FILTER_FIELDS) {
    const value = filter?.[name] ?? undefined;
    if (value !== undefined) checkValue(value, name, name === 'where', name === 'where' ? MAX_DEPTH : 1);
  }
}

/** Throws if the version of a deletion has no value. For other writes, that means any version: `old?.commit_seq`. */
export function checkDeletion(options: WriteOptions | undefined): void {
  if (options && 'ifMatch' in options) checkValue(options.ifMatch, 'ifMatch', false, 0);
}

/** The same for the deletions and checks of a batch. */
export function checkOperations(operations: readonly (BatchOperation | BatchSend)[]): void {
  operations.forEach((one, at) => {
    if ((one.op === 'delete' || one.op === 'check') && 'if_match' in one && !one.if_none_match)
      checkValue(one.if_match, `ops[${at}].if_match`, false, 0);
  });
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
