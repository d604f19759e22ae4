import { randomBytes } from 'node:crypto';
import { IntersectionType } from '@nestjs/swagger';
import { JsonNumber, LIMITS, type NewRun, type SendRun, stringifyExactJson } from '#contracts';
import { isRunName } from '#state-machine';
import { invalidField } from '../../http/errors';
import {
  ANY_VALUE,
  Field,
  oneOf,
  OptionalField,
  rule,
  type Rule,
  TEXT,
  wholeNumber,
} from '../requests/fields';

export const RUN_NAME = rule({ type: String }, (value) =>
  isRunName(value)
    ? undefined
    : `must be a string of 1 to ${LIMITS.tagBytes} bytes without control characters`,
);

/** Documents a field that takes any JSON value. */
export const JSON_VALUE = { type: Object, nullable: true } as const;

/** A body with exact numbers has `1.0` as an object. */
export type Seconds = number | JsonNumber;

const secondsOf = (value: unknown): unknown => (value instanceof JsonNumber ? value.double : value);

export function seconds(range: { readonly minimum?: number }): Rule {
  const { minimum = -Infinity } = range;
  const from = minimum === -Infinity ? 'up' : `from ${minimum}`;
  return rule({ type: Number, ...range, maximum: LIMITS.ttlSeconds }, (value) => {
    const given = secondsOf(value);
    const isValid = typeof given === 'number' && given >= minimum && given <= LIMITS.ttlSeconds;
    return isValid ? undefined : `must be a number of seconds ${from} to ${LIMITS.ttlSeconds}`;
  });
}

/** A negative delay counts as 0, so that a time in the past means now. */
export const DELAY = seconds({});
export const TIMEOUT = seconds({ minimum: 0.001 });

export function millisecondsOf(given: Seconds | null | undefined): number | undefined {
  if (given === null || given === undefined) return undefined;
  return Math.max(0, Math.ceil((secondsOf(given) as number) * 1_000));
}

export class ThreadDto {
  @Field(RUN_NAME, {
    example: 'thread-7',
    description: 'The runs of a thread execute one at a time, in order',
  })
  thread!: string;
}

/** The fields that a send and the start of a child share. */
export class NewRunDto {
  @OptionalField(ANY_VALUE, {
    ...JSON_VALUE,
    example: { text: 'Refund my kettle' },
    description: 'Any JSON value',
  })
  input?: unknown;

  @OptionalField(RUN_NAME, { description: 'Only workers of this agent claim the run' })
  agent?: string | null;

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'Any JSON value, for the application' })
  metadata?: unknown;

  @OptionalField(TIMEOUT, { description: 'The run fails after this much time as running' })
  timeout_seconds?: Seconds | null;
}

export function newRunOf({
  input = null,
  agent,
  metadata = null,
  timeout_seconds: timeout,
}: NewRunDto): NewRun {
  return {
    inputJson: stringifyExactJson(input),
    agent: agent ?? undefined,
    metadataJson: metadata === null ? undefined : stringifyExactJson(metadata),
    timeoutMs: millisecondsOf(timeout),
  };
}

export class SendRunDto extends IntersectionType(ThreadDto, NewRunDto) {
  @OptionalField(DELAY, { description: 'The run joins the queue of its thread after this time' })
  delay_seconds?: Seconds | null;

  @OptionalField(RUN_NAME, {
    example: 'message-1',
    description: 'An id that the thread has used returns that run. Default: random',
  })
  id?: string | null;

  @OptionalField(oneOf(['queue', 'reject', 'interrupt', 'join']), {
    default: 'queue',
    description:
      'Applies if the thread has unfinished runs. With join, an earlier run may take this one as a message',
  })
  if_busy?: SendRun['ifBusy'] | null;

  @OptionalField(RUN_NAME, { description: 'With join: only a receive with this topic takes the message' })
  topic?: string | null;

  @OptionalField(wholeNumber(1, LIMITS.ttlSeconds), {
    default: LIMITS.runRetentionSecondsDefault,
    description: 'Time to live of the finished run',
  })
  retention_seconds?: number | null;

  @OptionalField(RUN_NAME, {
    description: 'A finished run whose idempotency keys this one gets, and by default its agent and metadata',
  })
  retry_of?: string | null;
}

/** `field` is the place of the send in a batch. */
export function sendOf(body: SendRunDto, field = ''): SendRun {
  if (body.topic && body.if_busy !== 'join') throw invalidField(`${field}topic`, 'needs if_busy: join');
  return {
    type: 'send',
    id: body.id ?? randomBytes(16).toString('hex'),
    thread: body.thread,
    key: randomBytes(16).toString('hex'),
    ...newRunOf(body),
    delayMs: millisecondsOf(body.delay_seconds),
    ifBusy: body.if_busy ?? 'queue',
    topic: body.topic ?? undefined,
    retentionSeconds: body.retention_seconds ?? LIMITS.runRetentionSecondsDefault,
    retryOf: body.retry_of ?? undefined,
  };
}

export class AnswerDto {
  @Field(RUN_NAME, { example: 'approve', description: 'Id of an open question' })
  question!: string;

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'Any JSON value' })
  value?: unknown;
}

export class RetryDto {
  @OptionalField(RUN_NAME, {
    description:
      'Discards the outcome of the effect, question, sleep or child with this name, and all later ones',
  })
  from_step?: string | null;
}

export class RunParameters {
  @OptionalField(wholeNumber(0, LIMITS.claimWaitSeconds), {
    example: 0,
    description: 'Time to wait until the run is waiting or finished',
  })
  wait_seconds?: number;
}

export class EventsParameters {
  @OptionalField(TEXT, {
    example: '0',
    description: 'The offset or the id of the last event that the client has',
  })
  after?: string;
}

export const AGENTS = rule({ type: [String], minItems: 1, maxItems: LIMITS.claimAgents }, (value) => {
  const hasLength = Array.isArray(value) && value.length >= 1 && value.length <= LIMITS.claimAgents;
  if (hasLength && value.every((agent) => agent === null || RUN_NAME(agent) === undefined)) return undefined;
  return `must be a list of 1 to ${LIMITS.claimAgents} names of agents, or null for the runs without one`;
});
