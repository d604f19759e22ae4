import { isString, length } from 'class-validator';
import { commitSeq, type ErrorCode, LIMITS, type PastMoment, readTime } from '#contracts';
import type { Caller, Consistency, ReadOptions } from '#replication';
import { invalidField } from '../../http/errors';
import type { Parameter } from '../openapi';
import { oneOf, OptionalField, rule, type Rule, TEXT, wholeNumber } from './fields';

export const POSITION = wholeNumber(0);

/** Writes have no query parameters. */
export class NoParameters {}

/** Query parameters of all reads. */
export class ReadParameters {
  @OptionalField(oneOf(['linearizable', 'stale']), {
    description: 'linearizable (default) or stale',
    example: 'stale',
  })
  consistency?: Consistency['kind'];

  @OptionalField(POSITION, {
    description: 'With consistency=stale: wait until this node has applied the commit position',
    example: 1,
  })
  min_seq?: number;
}

/** After this time, a client receives `timeout`. */
const READ_TIMEOUT_MS = 10_000;
const LINEARIZABLE = { kind: 'linearizable' } as const;

export function readOptions(
  { subject }: Caller,
  { consistency, min_seq: minSeq }: ReadParameters = {},
): ReadOptions {
  if (consistency === 'stale') {
    const position = minSeq === undefined ? undefined : commitSeq(minSeq);
    return { consistency: { kind: consistency, minSeq: position }, timeoutMs: READ_TIMEOUT_MS, subject };
  }
  if (minSeq !== undefined) throw invalidField('min_seq', 'requires consistency=stale');
  return { consistency: LINEARIZABLE, timeoutMs: READ_TIMEOUT_MS, subject };
}

/** Query parameters of a paged read. */
export class PageParameters extends ReadParameters {
  @OptionalField(wholeNumber(1, LIMITS.pageRows), { example: 100 })
  limit?: number;

  @OptionalField(TEXT, { description: 'X-Next-Cursor of the previous page' })
  cursor?: string;
}

const PAST_POSITION = wholeNumber(1);

export const TIME = rule({ type: String }, (value) =>
  isString(value) ? undefined : 'must be an RFC 3339 time, for example 2026-11-23T10:00:00Z',
);

/** Declares a field with a commit position. It has no example, because no position exists on every server. */
export function PositionField(description: string, position: Rule = PAST_POSITION): PropertyDecorator {
  return OptionalField(position, { description });
}

/** Declares the field with a time that a client can send instead of a position. */
export function TimeField(position: string): PropertyDecorator {
  return OptionalField(TIME, { description: `A time (RFC 3339) instead of ${position}` });
}

/** Reads a past position or time; `undefined` for the present. `field` is the name of the time in the request. */
export function momentOf(
  { at, at_seq: seq }: { readonly at?: string | null; readonly at_seq?: number | null },
  field = 'at',
): PastMoment | undefined {
  if (typeof at !== 'string') return typeof seq === 'number' ? { seq } : undefined;
  if (typeof seq === 'number') throw invalidField(field, `cannot be combined with ${field}_seq`);
  return { timeMs: timeOf(field, at) };
}

export function timeOf(field: string, text: string): number;
export function timeOf(field: string, text: string | undefined): number | undefined;
export function timeOf(field: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const { timeMs, reason } = readTime(text);
  if (reason !== undefined) throw invalidField(field, reason);
  return timeMs;
}

/** Query parameters of a read, now or in the past. */
export class GetParameters extends ReadParameters {
  @PositionField('Read the state at this commit position')
  at_seq?: number;

  @TimeField('at_seq')
  at?: string;
}

/** Query parameters of a paged read in id order. */
export class IdPageParameters extends PageParameters {
  @OptionalField(TEXT, { description: 'Prefix of the object ids', example: 'task-' })
  prefix?: string;
}

/** Query parameters of a list. */
export class ListParameters extends IdPageParameters {
  @PositionField('List the objects at this commit position')
  at_seq?: number;

  @TimeField('at_seq')
  at?: string;
}

const DELIMITER: Rule = (value) =>
  length(value, 1, LIMITS.delimiterCharacters)
    ? undefined
    : `must have 1 to ${LIMITS.delimiterCharacters} characters`;

/** Query parameters of a list of prefixes. */
export class PrefixParameters extends IdPageParameters {
  @OptionalField(DELIMITER, {
    description: `Text between two segments of an id, 1 to ${LIMITS.delimiterCharacters} characters`,
    default: '/',
    example: '/',
  })
  delimiter?: string;
}

export const PRECONDITION_HEADERS: readonly Parameter[] = [
  { name: 'If-Match', description: 'Required commit_seq of the object, in quotes', example: '"12"' },
  { name: 'If-None-Match', description: '*: the object must not exist', example: '*' },
];

/** Headers that make a write conditional on a lease. */
export const FENCE_HEADERS: readonly Parameter[] = [
  {
    name: 'If-Resource',
    description: 'Key of the lease that must be held; requires If-Fence',
    example: 'task-1',
  },
  {
    name: 'If-Resource-Encoded',
    description: 'The key with percent-encoding, instead of If-Resource; for keys with a space at an end',
    example: 'task-1%20',
  },
  { name: 'If-Fence', description: 'Fencing token of the lease', type: 'integer', example: 12 },
];

export const IDEMPOTENCY_HEADERS: readonly Parameter[] = [
  {
    name: 'Idempotency-Key',
    description:
      'Makes retries safe: a request with the same key runs once, and its response is repeated for 24 hours',
    example: 'report-7',
  },
];

/** Headers of all object writes. */
export const WRITE_HEADERS: readonly Parameter[] = [
  ...PRECONDITION_HEADERS,
  ...FENCE_HEADERS,
  ...IDEMPOTENCY_HEADERS,
];

export const LEASE_PATH: readonly Parameter[] = [
  { name: 'key', description: 'Key of the lease, percent-encoded', example: 'task-1' },
];

export const WRITE_ERRORS: readonly ErrorCode[] = [
  'precondition_failed',
  'fence_stale',
  'idempotency_key_reused',
  'overloaded',
  'storage_full',
  'quota_exceeded',
];
