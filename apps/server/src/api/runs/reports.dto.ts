import type { Type } from '@nestjs/common';
import {
  type AttemptEnd,
  LIMITS,
  type RunReport,
  stringifyExactJson,
  type WaitEnd,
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

function itemsOf(dto: Type<unknown>): Rule {
  return rule({ type: [dto] }, (value) => {
    if (!Array.isArray(value)) return 'must be a list';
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

class StartDto extends NewRunDto {
  @Field(oneOf(['sleep', 'child']), { example: 'sleep' })
  type!: WaitStart['type'];

  @Field(RUN_NAME, { example: 'delivery' })
  name!: string;

  @OptionalField(DELAY, { description: 'The length of a sleep' })
  seconds?: Seconds | null;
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

class EndDto {
  @Field(oneOf(['done', 'wait', 'retry', 'fail', 'hand_over', 'decline']), { example: 'done' })
  type!: AttemptEnd['type'];

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'With done' })
  output?: unknown;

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

  @OptionalField(TEXT, { description: 'With retry and fail' })
  error?: string | null;

  @OptionalField(DELAY, { description: 'With retry: replaces the usual delay' })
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

  @OptionalField(itemsOf(StartDto), { description: 'Sleeps and children. Each name starts once' })
  starts?: readonly StartDto[] | null;

  @OptionalField(SWITCH, { description: 'Earlier failures no longer count towards max_attempts' })
  progress?: boolean | null;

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
    starts,
    progress,
    end,
  } = validatorOf(ReportDto).read(given, field);
  // Events keep them, as streams do: the tokens of a model can divide a character.
  refuseLoneSurrogates({ results, starts, end }, field);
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
    starts: starts?.length ? starts.map((start) => startOf(start, fitting)) : undefined,
    hasProgressed: progress || undefined,
    end: end ? endOf(end, `${field}.end`) : undefined,
  };
}

function startOf(start: StartDto, fitting: (json: string) => string): WaitStart {
  const { type, name } = start;
  if (type === 'sleep') return { type, name, delayMs: millisecondsOf(start.seconds) ?? 0 };
  const child = newRunOf(start);
  fitting(child.inputJson + (child.metadataJson ?? ''));
  return { type, name, ...child };
}

function waitOf(end: EndDto, field: string): WaitEnd {
  const [questions, sleeps, children] = [end.questions ?? [], end.sleeps ?? [], end.children ?? []];
  const others = sleeps.length + children.length;
  if (questions.length + others === 0 || new Set(questions.map(({ id }) => id)).size < questions.length)
    throw invalidField(`${field}.questions`, 'must have at least one question, and no id twice');
  const [offset, place] = [end.offset ?? undefined, end.place?.slice(0, 2 * LIMITS.tagBytes)];
  if (others > 0 && offset === undefined) throw invalidField(`${field}.offset`, 'is missing');
  return {
    ...{ type: 'wait', sleeps, children, offset, place },
    questions: questions.map(({ id, data = null, timeout_seconds: timeout, name, repeats }) => ({
      ...{ id, dataJson: stringifyExactJson(data), timeoutMs: millisecondsOf(timeout) },
      ...{ name: name ?? undefined, repeats: repeats ?? undefined },
    })),
  };
}

function endOf(end: EndDto, field: string): AttemptEnd {
  const { type, output = null, error } = end;
  switch (type) {
    case 'done':
      return { type, outputJson: stringifyExactJson(output) };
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
    case 'decline':
      return { type };
  }
}
