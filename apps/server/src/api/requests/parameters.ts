import { applyDecorators } from '@nestjs/common';
import { ApiProperty } from '@nestjs/swagger';
import { IsOptional, IsString, Length } from 'class-validator';
import { type ErrorCode, LIMITS, commitSeq, type PastMoment, readTime } from '#contracts';
import type { Consistency, Engine } from '#replication';
import { invalidField } from '../../http/errors';
import { NAMESPACE, type Parameter } from '../openapi';
import { FastValidator, Valid, wholeNumber } from './validation';

export const POSITION = wholeNumber(0, Number.MAX_SAFE_INTEGER);

/** Accepts the names of the consistency levels. */
function consistencyError(value: unknown): string | undefined {
  return value === 'linearizable' || value === 'stale' ? undefined : 'must be linearizable or stale';
}

/** Query parameters of all reads. */
export class ReadParameters {
  @ApiProperty({
    required: false,
    type: String,
    description: 'linearizable (default) or stale',
    example: 'stale',
  })
  @IsOptional()
  @Valid(consistencyError)
  consistency?: Consistency['kind'];

  @ApiProperty({
    required: false,
    type: 'integer',
    description: 'With consistency=stale: wait until this node has applied the commit position',
    example: 1,
  })
  @IsOptional()
  @Valid(POSITION)
  min_seq?: number;
}

/** After this time, a client receives `timeout`. */
const READ_TIMEOUT_MS = 10_000;
const LINEARIZABLE = { consistency: { kind: 'linearizable' }, timeoutMs: READ_TIMEOUT_MS } as const;

export function readOptions({ consistency, min_seq: minSeq }: ReadParameters): Parameters<Engine['read']>[1] {
  if (consistency === 'stale') {
    const position = minSeq === undefined ? undefined : commitSeq(minSeq);
    return { consistency: { kind: consistency, minSeq: position }, timeoutMs: READ_TIMEOUT_MS };
  }
  if (minSeq !== undefined) throw invalidField('min_seq', 'requires consistency=stale');
  return LINEARIZABLE;
}

/** Query parameters of a paged read. */
export class PageParameters extends ReadParameters {
  @ApiProperty({ required: false, type: 'integer', description: `1 to ${LIMITS.pageRows}`, example: 100 })
  @IsOptional()
  @Valid(wholeNumber(1, LIMITS.pageRows))
  limit?: number;

  @ApiProperty({ required: false, description: 'X-Next-Cursor of the previous page' })
  @IsOptional()
  cursor?: string;
}

const PAST_POSITION = wholeNumber(1, Number.MAX_SAFE_INTEGER);

/** Declares a field with a commit position. It has no example, because no position exists on every server. */
export function PositionField(description: string, rule = PAST_POSITION): PropertyDecorator {
  return applyDecorators(
    ApiProperty({ required: false, type: 'integer', description }),
    IsOptional(),
    Valid(rule),
  );
}

/** Declares the field with a time that a client can send instead of a position. */
export function TimeField(position: string): PropertyDecorator {
  const description = `A time (RFC 3339) instead of ${position}`;
  return applyDecorators(
    ApiProperty({ required: false, type: String, description }),
    IsOptional(),
    IsString({ message: TIME_REASON }),
  );
}

const TIME_REASON = 'must be an RFC 3339 time, for example 2026-11-23T10:00:00Z';

/** Reads a past position or time; `undefined` for the present. `field` is the name of the time in the request. */
export function momentOf(
  { at, at_seq: seq }: { readonly at?: string | null; readonly at_seq?: number | null },
  field = 'at',
): PastMoment | undefined {
  if (typeof at !== 'string') return typeof seq === 'number' ? { seq } : undefined;
  if (typeof seq === 'number') throw invalidField(field, `cannot be combined with ${field}_seq`);
  const { timeMs, reason } = readTime(at);
  if (reason !== undefined) throw invalidField(field, reason);
  return { timeMs };
}

/** Query parameters of a read, now or in the past. */
export class GetParameters extends ReadParameters {
  @PositionField('Read the state at this commit position')
  at_seq?: number;

  @TimeField('at_seq')
  at?: string;
}

const READ_FIELD_RULES = { consistency: consistencyError, min_seq: POSITION };

/** Validates {@link ReadParameters} fast. */
export const READ_FIELDS = new FastValidator(READ_FIELD_RULES);

export const GET_FIELD_RULES = {
  ...READ_FIELD_RULES,
  at_seq: PAST_POSITION,
  at: (value: unknown) => (typeof value === 'string' ? undefined : TIME_REASON),
};

/** Validates {@link GetParameters} fast. */
export const GET_FIELDS = new FastValidator(GET_FIELD_RULES);

/** Query parameters of a paged read in id order. */
export class IdPageParameters extends PageParameters {
  @ApiProperty({ required: false, description: 'Prefix of the object ids', example: 'task-' })
  @IsOptional()
  prefix?: string;
}

/** Query parameters of a list. */
export class ListParameters extends IdPageParameters {
  @PositionField('List the objects at this commit position')
  at_seq?: number;

  @TimeField('at_seq')
  at?: string;
}

/** Query parameters of a list of prefixes. */
export class PrefixParameters extends IdPageParameters {
  @ApiProperty({
    required: false,
    description: `Text between two segments of an id, 1 to ${LIMITS.delimiterCharacters} characters`,
    default: '/',
    example: '/',
  })
  @IsOptional()
  @Length(1, LIMITS.delimiterCharacters, {
    message: `must have 1 to ${LIMITS.delimiterCharacters} characters`,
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
  NAMESPACE,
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
export const BODY_ERRORS: readonly ErrorCode[] = [
  'invalid_json',
  'payload_too_large',
  'unsupported_media_type',
];
