import type { Type } from '@nestjs/common';
import {
  type AttemptEnd,
  type EffectTry,
  LIMITS,
  type RunReport,
  type SleepClose,
  stringifyExactJson,
  timelineError,
  type WaitEnd,
  type WaitPoint,
  type WaitStart,
} from '#contracts';
import { invalidField } from '../../http/errors';
import { refuseLoneSurrogates } from '../../http/json-text';
import { validatorOf } from '../../pipeline';
import {
  ANY_VALUE,
  Field,
  listOf,
  nested,
  oneOf,
  OptionalField,
  rule,
  type Rule,
  SWITCH,
  TEXT,
  wholeNumber,
} from '../requests/fields';
import { DELAY, JSON_VALUE, millisecondsOf, NewRunDto, newRunOf, RUN_NAME, type Seconds } from './runs.dto';

function itemsOf(dto: Type<unknown>, most = Infinity): Rule {
  return rule({ type: [dto] }, (value) => {
    if (!Array.isArray(value)) return 'must be a list';
    if (value.length > most) return `must have at most ${most} items`;
    for (const [at, item] of value.entries()) {
      const reason = validatorOf(dto).nested(item);
      if (reason !== undefined) return `item ${at}: ${reason}`;
    }
    return undefined;
  });
}

const NAMES = rule({ type: [String] }, (value) =>
  Array.isArray(value) && value.every((name) => RUN_NAME(name) === undefined)
    ? undefined
    : 'must be a list of names',
);

class EventDto {
  @Field(oneOf(['output', 'restart']), { example: 'output' })
  type!: 'output' | 'restart';

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'Any JSON value. For a restart: {"offset": …}' })
  data?: unknown;

  @OptionalField(TEXT, { description: 'The step of a framework that has emitted the output' })
  step?: string | null;
}

class ResultDto {
  @Field(RUN_NAME, { example: 'refund' })
  name!: string;

  @OptionalField(ANY_VALUE, {
    ...JSON_VALUE,
    description: 'Without it, the result only records that the effect has begun',
  })
  value?: unknown;

  @OptionalField(TEXT, {
    description: 'Set if the value describes an error: identifies the call that has raised it',
  })
  call?: string | null;

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'Notes of the worker for a replay' })
  replay?: unknown;
}

class TryDto {
  @Field(RUN_NAME, { example: 'refund', description: 'The name of the effect' })
  name!: string;

  @Field(wholeNumber(0), { example: 840, description: 'The time that its function took' })
  ms!: number;

  @Field(wholeNumber(0), { example: 2, description: 'The time from its end until this request' })
  ago_ms!: number;

  @OptionalField(TEXT, { description: `Cut after ${LIMITS.timelineErrorCharacters} characters` })
  error?: string | null;
}

class StartDto extends NewRunDto {
  @Field(oneOf(['sleep', 'receive', 'child', 'close_sleep']), { example: 'sleep' })
  type!: WaitStart['type'] | SleepClose['type'] | 'receive';

  @Field(RUN_NAME, { example: 'delivery' })
  name!: string;

  @OptionalField(DELAY, { description: 'The length of a sleep, or the timeout of a receive' })
  seconds?: Seconds | null;

  @OptionalField(RUN_NAME, { description: 'With receive: the topic of the messages that end it' })
  topic?: string | null;
}

class TakeDto {
  @Field(RUN_NAME, { example: 'steer', description: 'The name of the result. Each name takes once' })
  name!: string;

  @OptionalField(RUN_NAME, { description: 'Default: the messages without a topic' })
  topic?: string | null;
}

class QuestionDto {
  @Field(RUN_NAME, { example: 'approve' })
  id!: string;

  @OptionalField(ANY_VALUE, JSON_VALUE)
  data?: unknown;

  @OptionalField(DELAY)
  timeout_seconds?: Seconds | null;

  @OptionalField(RUN_NAME, {
    description: 'Set if the id has a suffix, because the name was asked with other data',
  })
  name?: string | null;

  @OptionalField(wholeNumber(0), { description: 'The number of times in a row that its data has changed' })
  repeats?: number | null;
}

class StayDto {
  @Field(itemsOf(QuestionDto), {
    description: 'All open questions. One that was asked before needs only its id',
  })
  questions!: readonly QuestionDto[];

  @Field(SWITCH, { example: true, description: 'Whether all work of the handler waits' })
  idle!: boolean;

  @OptionalField(wholeNumber(0), {
    description: "The number of the run's events, which a replay need not repeat",
  })
  offset?: number | null;

  @OptionalField(TEXT, { description: 'With offset: later claims return it in last_wait' })
  place?: string | null;
}

class EndDto {
  @Field(oneOf(['done', 'wait', 'retry', 'fail', 'hand_over', 'decline']), { example: 'done' })
  type!: AttemptEnd['type'];

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'With done' })
  output?: unknown;

  @OptionalField(NAMES, { description: 'With done: the takes whose messages have not reached the handler' })
  unread?: readonly string[] | null;

  @OptionalField(itemsOf(QuestionDto), { description: 'With wait' })
  questions?: readonly QuestionDto[] | null;

  @OptionalField(NAMES, { description: 'With wait: the names of started sleeps' })
  sleeps?: readonly string[] | null;

  @OptionalField(NAMES, { description: 'With wait: the names of started children' })
  children?: readonly string[] | null;

  @OptionalField(wholeNumber(0), {
    description: "With wait: the number of the run's events. Required with sleeps or children",
  })
  offset?: number | null;

  @OptionalField(TEXT, { description: 'With wait: later claims return it in last_wait' })
  place?: string | null;

  @OptionalField(SWITCH, { description: 'With wait: any answer lets a worker claim the run' })
  each_answer?: boolean | null;

  @OptionalField(TEXT, { description: 'With retry and fail' })
  error?: string | null;

  @OptionalField(DELAY, {
    description: 'With retry: replaces the usual delay. With hand_over of an idle run: delays its replay',
  })
  delay_seconds?: Seconds | null;
}

class ReportDto {
  @Field(RUN_NAME, { example: 'message-1', description: 'Id of the run' })
  run!: string;

  @Field(wholeNumber(1), { example: 12, description: 'The fencing token of its lease' })
  token!: number;

  @Field(wholeNumber(0), { example: 0, description: 'Counts the accepted reports with this token, from 0' })
  seq!: number;

  @OptionalField(itemsOf(EventDto))
  events?: readonly EventDto[] | null;

  @OptionalField(itemsOf(ResultDto))
  results?: readonly ResultDto[] | null;

  @OptionalField(itemsOf(TryDto, LIMITS.runReportTries), {
    description: 'The finished tries of effects, for the timeline',
  })
  tries?: readonly TryDto[] | null;

  @OptionalField(itemsOf(StartDto), { description: 'Sleeps and children. Each name starts once' })
  starts?: readonly StartDto[] | null;

  @OptionalField(nested(TakeDto), { description: 'Takes the messages behind the run. Not with end' })
  take?: TakeDto | null;

  @OptionalField(SWITCH, { description: 'Earlier failures no longer count towards max_attempts' })
  progress?: boolean | null;

  @OptionalField(nested(StayDto), {
    description: 'The state of a handler that waits in its worker. Not with end',
  })
  stay?: StayDto | null;

  @OptionalField(nested(EndDto), { description: 'Ends the attempt, and releases the lease' })
  end?: EndDto | null;
}

export class ReportsDto {
  @Field(listOf('reports', LIMITS.runReports), { type: [ReportDto] })
  reports!: readonly unknown[];
}

/** Levels of JSON around the data of a question, beyond the one around the body of an object. */
export const LEVELS_AROUND_DATA = 5;

/** Validates one report. `fitting` returns the JSON of an event or a result, or throws if that is too large. */
export function readReport(given: unknown, at: number, fitting: (json: string) => string): RunReport {
  const field = `reports[${at}]`;
  const {
    run: id,
    token,
    seq,
    events,
    results,
    tries,
    starts,
    take,
    progress,
    stay,
    end,
  } = validatorOf(ReportDto).read(given, field);
  if (stay && end) throw invalidField(`${field}.stay`, 'cannot be combined with end');
  if (take && end) throw invalidField(`${field}.take`, 'cannot be combined with end');
  // Events keep them, as streams do: the tokens of a model can divide a character.
  refuseLoneSurrogates({ results, starts, stay, end }, field);
  let eventsJson = '';
  for (const { type, data = null, step } of events ?? []) {
    // Numbers in `data` stay as written, so `1.0` is no plain number.
    const { offset } = (type === 'restart' ? Object(data) : { offset: 0 }) as { readonly offset?: unknown };
    if (!Number.isSafeInteger(offset) || (offset as number) < 0)
      throw invalidField(`${field}.events`, 'the data of a restart must have an offset');
    eventsJson += `${fitting(stringifyExactJson({ type, data, step: step ?? undefined }))},`;
  }
  return {
    id,
    token,
    seq,
    eventsJson,
    results: (results ?? []).map(({ name, value, call, replay }) => ({
      name,
      call: call ?? undefined,
      replayJson: replay === undefined ? undefined : stringifyExactJson(replay),
      valueJson: value === undefined ? undefined : fitting(stringifyExactJson(value)),
    })),
    tries: tries?.length ? tries.map(tryOf) : undefined,
    starts: starts?.length ? starts.map((start) => startOf(start, fitting)) : undefined,
    take: take ? { name: take.name, topic: take.topic ?? undefined } : undefined,
    hasProgressed: progress || undefined,
    stay: stay ? { isIdle: stay.idle, ...pointOf(stay, `${field}.stay`) } : undefined,
    end: end ? endOf(end, `${field}.end`) : undefined,
  };
}

function tryOf({ name, ms, ago_ms: agoMs, error }: TryDto): EffectTry {
  return { name, ms, agoMs, error: typeof error === 'string' ? timelineError(error) : undefined };
}

function startOf(start: StartDto, fitting: (json: string) => string): WaitStart | SleepClose {
  const { type, name } = start;
  if (type === 'close_sleep') return { type, name };
  if (type === 'sleep') return { type, name, delayMs: millisecondsOf(start.seconds) ?? 0 };
  if (type === 'receive')
    return {
      type: 'sleep',
      name,
      delayMs: millisecondsOf(start.seconds),
      receives: true,
      topic: start.topic ?? undefined,
    };
  const child = newRunOf(start);
  fitting(child.inputJson + (child.metadataJson ?? ''));
  return { type, name, ...child };
}

function pointOf(given: StayDto | EndDto, field: string): WaitPoint {
  const questions = given.questions ?? [];
  if (new Set(questions.map(({ id }) => id)).size < questions.length)
    throw invalidField(`${field}.questions`, 'must have no id twice');
  return {
    offset: given.offset ?? undefined,
    place: given.place?.slice(0, 2 * LIMITS.tagBytes),
    questions: questions.map(({ id, data = null, timeout_seconds: timeout, name, repeats }) => ({
      id,
      dataJson: stringifyExactJson(data),
      timeoutMs: millisecondsOf(timeout),
      name: name ?? undefined,
      repeats: repeats ?? undefined,
    })),
  };
}

function waitOf(end: EndDto, field: string): WaitEnd {
  const point = pointOf(end, field);
  const sleeps = end.sleeps ?? [];
  const children = end.children ?? [];
  const others = sleeps.length + children.length;
  if (point.questions.length + others === 0)
    throw invalidField(`${field}.questions`, 'must have at least one question');
  if (others > 0 && point.offset === undefined) throw invalidField(`${field}.offset`, 'is missing');
  return { type: 'wait', sleeps, children, wakesOnEachAnswer: end.each_answer || undefined, ...point };
}

function endOf(end: EndDto, field: string): AttemptEnd {
  const { type, output = null, unread, error } = end;
  switch (type) {
    case 'done':
      if (unread && unread.length > LIMITS.unreadTakes)
        throw invalidField(`${field}.unread`, `must have at most ${LIMITS.unreadTakes} names`);
      return { type, outputJson: stringifyExactJson(output), unread: unread?.length ? unread : undefined };
    case 'wait':
      return waitOf(end, field);
    case 'retry':
    case 'fail':
      if (!error) throw invalidField(`${field}.error`, 'is missing');
      // The cut must not divide a pair of surrogates.
      return {
        type,
        error: error.slice(0, LIMITS.runErrorCharacters).replace(/\p{Surrogate}$/u, ''),
        delayMs: millisecondsOf(end.delay_seconds),
      };
    case 'hand_over':
      return { type, delayMs: millisecondsOf(end.delay_seconds) };
    case 'decline':
      return { type };
  }
}
