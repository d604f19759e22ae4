import { ApiProperty } from '@nestjs/swagger';
import { RUN_STATUSES, stringifyExactJson } from '#contracts';
import type { StoredRun } from '#state-machine';
import type { Access } from '../../auth';
import { JSON_VALUE } from './runs.dto';

class QuestionView {
  @ApiProperty({ example: 'approve' })
  id!: string;

  @ApiProperty({ ...JSON_VALUE, example: { amount: 40 } })
  data!: unknown;
}

class WaitView {
  @ApiProperty({
    enum: ['delay', 'worker', 'retry', 'question', 'sleep', 'message', 'child'],
    example: 'worker',
  })
  type!: string;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'The name of the question, the sleep, the receive or the child; for a worker, the agent',
  })
  name!: string | null;

  @ApiProperty({ type: String, format: 'date-time', nullable: true, example: null })
  until!: string | null;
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

  @ApiProperty({ example: 'agent://demo' })
  namespace!: string;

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
    type: String,
    nullable: true,
    example: null,
    description: 'The failed run that this one continues',
  })
  continues!: string | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'The run that continues this one',
  })
  successor!: string | null;

  @ApiProperty({ example: 'message-1', description: 'The first run that this one continues, or its own id' })
  first_id!: string;

  @ApiProperty({ type: String, nullable: true, example: null })
  agent!: string | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'The run that has called this one',
  })
  parent!: string | null;

  @ApiProperty(JSON_VALUE)
  metadata!: unknown;

  @ApiProperty({ type: String, nullable: true, example: null, description: 'The topic of a message' })
  topic!: string | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'The run that has taken this message',
  })
  taken_by!: string | null;

  @ApiProperty({
    type: Object,
    nullable: true,
    example: null,
    description: 'The firing that has sent it: id, with due_at and missed, or with object_id and commit_seq',
  })
  trigger!: object | null;

  @ApiProperty({ type: [WaitView], description: 'The things that an unfinished run waits for' })
  waits_for!: readonly WaitView[];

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

function waitsOf(run: StoredRun): readonly WaitView[] {
  if (run.isFinished) return [];
  if (run.isDelayed) return [{ type: 'delay', name: null, until: run.text('start_at') }];
  const waits: WaitView[] = [
    ...run.questions.map(({ id, until = null }) => ({ type: 'question', name: id, until })),
    ...run.sleeps.map(({ id, until = null, receives }) => ({
      type: receives ? 'message' : 'sleep',
      name: id,
      until,
    })),
    ...run.children.map((name) => ({ type: 'child', name, until: null })),
  ];
  if (run.status !== 'queued' || run.isPaused) return waits;
  const until = run.text('retry_at');
  const retry = until === null ? [] : [{ type: 'retry', name: null, until }];
  return [...retry, { type: 'worker', name: run.text('agent'), until: null }, ...waits];
}

/** Without `GET`, a token receives only the names and the status of a run. */
export function runJson(run: StoredRun, { capability }: Pick<Access, 'capability'> = {}): string {
  const { id, thread, status, meta } = run;
  if (capability?.operations.has('GET') === false) return JSON.stringify({ id, thread, status });
  const view: Record<keyof RunView, string> = {
    id: JSON.stringify(id),
    namespace: JSON.stringify(run.namespace),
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
    continues: JSON.stringify(run.text('continues')),
    successor: JSON.stringify(run.successor ?? null),
    first_id: JSON.stringify(run.firstId),
    agent: JSON.stringify(run.text('agent')),
    parent: JSON.stringify(run.text('parent')),
    metadata: run.fields.get('metadata') ?? 'null',
    topic: JSON.stringify(run.text('topic')),
    taken_by: JSON.stringify(run.text('taken_by')),
    trigger: run.fields.get('trigger') ?? 'null',
    waits_for: JSON.stringify(waitsOf(run)),
    created_seq: JSON.stringify(meta['created_seq']),
    created_at: JSON.stringify(meta['created_at'] ?? meta['ts']),
    updated_at: JSON.stringify(meta['ts']),
  };
  let members = '';
  for (const name in view) members += `,"${name}":${view[name as keyof RunView]}`;
  return `{${members.slice(1)}}`;
}
