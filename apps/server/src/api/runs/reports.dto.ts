import type { Type } from '@nestjs/common';
import { type AttemptEnd, LIMITS, type RunReport, stringifyExactJson } from '#contracts';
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
  TEXT,
  wholeNumber,
} from '../requests/fields';
import { JSON_VALUE, RUN_NAME } from './runs.dto';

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
}

class QuestionDto {
  @Field(RUN_NAME, { example: 'approve' })
  id!: string;

  @OptionalField(ANY_VALUE, JSON_VALUE)
  data?: unknown;
}

class EndDto {
  @Field(oneOf(['done', 'wait', 'retry', 'fail', 'hand_over', 'decline']), { example: 'done' })
  type!: AttemptEnd['type'];

  @OptionalField(ANY_VALUE, { ...JSON_VALUE, description: 'With done' })
  output?: unknown;

  @OptionalField(itemsOf(QuestionDto), { description: 'With wait' })
  questions?: readonly QuestionDto[] | null;

  @OptionalField(TEXT, { description: 'With retry and fail' })
  error?: string | null;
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
  const { run: id, token, seq, events, results, end } = validatorOf(ReportDto).read(given, field);
  // Events keep them, as streams do: the tokens of a model can divide a character.
  refuseLoneSurrogates({ results, end }, field);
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
    results: (results ?? []).map(({ name, value }) => ({
      name,
      valueJson: value === undefined ? undefined : fitting(stringifyExactJson(value)),
    })),
    end: end ? endOf(end, `${field}.end`) : undefined,
  };
}

function endOf({ type, output = null, questions, error }: EndDto, field: string): AttemptEnd {
  switch (type) {
    case 'done':
      return { type, outputJson: stringifyExactJson(output) };
    case 'wait':
      if (!questions?.length || new Set(questions.map(({ id }) => id)).size < questions.length)
        throw invalidField(`${field}.questions`, 'must have at least one question, and no id twice');
      return {
        type,
        questions: questions.map(({ id, data = null }) => ({ id, dataJson: stringifyExactJson(data) })),
      };
    case 'retry':
    case 'fail':
      if (!error) throw invalidField(`${field}.error`, 'is missing');
      // The cut must not divide a pair of surrogates.
      return { type, error: error.slice(0, LIMITS.runErrorCharacters).replace(/\p{Surrogate}$/u, '') };
    case 'hand_over':
    case 'decline':
      return { type };
  }
}
