import { ApiProperty } from '@nestjs/swagger';
import { RUN_STATUSES, stringifyExactJson } from '#contracts';
import { jsonOfFields, type StoredRun } from '#state-machine';
import type { Access } from '../../auth';
import { JSON_VALUE } from './runs.dto';

class QuestionView {
  @ApiProperty({ example: 'approve' })
  id!: string;

  @ApiProperty({ ...JSON_VALUE, example: { amount: 40 } })
  data!: unknown;
}

class AnswerView extends QuestionView {
  @ApiProperty(JSON_VALUE)
  value!: unknown;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'ann',
    description: 'The author, as the server has recorded it',
  })
  by!: string | null;
}

/** A run in a response; used only for the documentation. */
export class RunView {
  @ApiProperty({ example: 'message-1' })
  id!: string;

  @ApiProperty({ example: 'thread-7' })
  thread!: string;

  @ApiProperty({ enum: RUN_STATUSES, example: 'queued' })
  status!: string;

  @ApiProperty(JSON_VALUE)
  input!: unknown;

  @ApiProperty({ ...JSON_VALUE, description: 'The result of the handler' })
  output!: unknown;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'The error of the last failed attempt, unless the run is done',
  })
  error!: string | null;

  @ApiProperty({ type: 'integer', example: 0, description: 'The number of the current or last attempt' })
  attempts!: number;

  @ApiProperty({ type: [QuestionView], description: 'The open questions' })
  questions!: readonly QuestionView[];

  @ApiProperty({ type: [AnswerView] })
  answers!: readonly AnswerView[];

  @ApiProperty({ type: String, nullable: true, example: null, description: 'The current or last worker' })
  worker!: string | null;

  @ApiProperty({ type: String, nullable: true, example: null })
  retry_of!: string | null;

  @ApiProperty({
    type: 'integer',
    example: 12,
    description: 'Commit position of the send; it orders the runs',
  })
  created_seq!: number;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  created_at!: string;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  updated_at!: string;
}

/** Without `GET`, a token receives only the names and the status of a run. */
export function runJson(run: StoredRun, { capability }: Pick<Access, 'capability'> = {}): string {
  const { id, thread, status, meta } = run;
  if (capability?.operations.has('GET') === false) return JSON.stringify({ id, thread, status });
  const view: Record<keyof RunView, string> = {
    id: JSON.stringify(id),
    thread: JSON.stringify(thread),
    status: JSON.stringify(status),
    input: run.fields.get('input') ?? 'null',
    output: run.fields.get('output') ?? 'null',
    error: JSON.stringify(run.text('error')),
    attempts: `${run.count('attempts')}`,
    questions: stringifyExactJson(run.questions),
    answers: stringifyExactJson(run.answers),
    worker: JSON.stringify(run.text('worker')),
    retry_of: run.fields.get('retry_of') ?? 'null',
    created_seq: JSON.stringify(meta['created_seq']),
    created_at: JSON.stringify(meta['created_at'] ?? meta['ts']),
    updated_at: JSON.stringify(meta['ts']),
  };
  return jsonOfFields(new Map(Object.entries(view)));
}
