import { ApiProperty } from '@nestjs/swagger';
import { stringifyExactJson, THROTTLE_REASONS } from '#contracts';
import type { StoredTrigger } from '#state-machine';
import type { Access } from '../../auth';
import { JSON_VALUE } from '../runs/runs.dto';

const TEXT = { type: String, nullable: true, example: null } as const;
const NUMBER = { type: Number, nullable: true, example: null } as const;
const TIME = { format: 'date-time', ...TEXT } as const;

/** A trigger in a response. A field of its definition is `null` if it was not given. */
export class TriggerView {
  @ApiProperty({ example: 'briefing' })
  id!: string;

  @ApiProperty({ example: 'agent://demo' })
  namespace!: string;

  @ApiProperty({ ...TEXT, example: '30 7 * * 1-5' })
  cron!: string | null;

  @ApiProperty({ ...TEXT, example: 'Europe/Berlin' })
  time_zone!: string | null;

  @ApiProperty(NUMBER)
  every_seconds!: number | null;

  @ApiProperty({ ...JSON_VALUE, example: null })
  changes!: object | null;

  @ApiProperty(TEXT)
  thread!: string | null;

  @ApiProperty(TEXT)
  agent!: string | null;

  @ApiProperty(JSON_VALUE)
  input!: unknown;

  @ApiProperty(JSON_VALUE)
  metadata!: unknown;

  @ApiProperty(NUMBER)
  timeout_seconds!: number | null;

  @ApiProperty(NUMBER)
  retention_seconds!: number | null;

  @ApiProperty({ example: false })
  paused!: boolean;

  @ApiProperty({ example: false })
  keep_paused!: boolean;

  @ApiProperty(NUMBER)
  spread_seconds!: number | null;

  @ApiProperty(NUMBER)
  max_runs_per_hour!: number | null;

  @ApiProperty({ enum: ['active', 'paused', 'throttled'], example: 'active' })
  state!: string;

  @ApiProperty({ ...TEXT, description: `Why it is throttled: ${THROTTLE_REASONS.join(', ')}` })
  reason!: string | null;

  @ApiProperty({
    ...TIME,
    description: 'The next firing of a schedule, or the next try while it is throttled',
  })
  next_at!: string | null;

  @ApiProperty({ ...TEXT, description: 'The id of the last run that it has sent' })
  last_run!: string | null;

  @ApiProperty({ ...TIME, description: 'The last time at which its cursor had left the history' })
  gap_at!: string | null;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  created_at!: string;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  updated_at!: string;
}

/** A client can write any value into a paused trigger. */
const timeText = (ms: unknown): string | null => (typeof ms === 'number' ? new Date(ms).toJSON() : null);

/** Without `GET`, a token receives only the id and the state of a trigger. */
export function triggerJson(trigger: StoredTrigger, { capability }: Pick<Access, 'capability'> = {}): string {
  const { id, definition, progress, isPaused, meta } = trigger;
  if (!meta) throw new Error('the trigger is not stored');
  const reason = isPaused ? undefined : progress.reason;
  const state = isPaused ? 'paused' : reason ? 'throttled' : 'active';
  if (capability?.operations.has('GET') === false) return JSON.stringify({ id, state });
  const view: TriggerView = {
    id,
    namespace: meta.ns,
    cron: definition.cron ?? null,
    time_zone: definition.time_zone ?? null,
    every_seconds: definition.every_seconds ?? null,
    changes: definition.changes ?? null,
    thread: definition.thread ?? null,
    agent: definition.agent ?? null,
    input: definition.input ?? null,
    metadata: definition.metadata ?? null,
    timeout_seconds: definition.timeout_seconds ?? null,
    retention_seconds: definition.retention_seconds ?? null,
    paused: isPaused,
    keep_paused: trigger.keepsPause,
    spread_seconds: definition.spread_seconds ?? null,
    max_runs_per_hour: definition.max_runs_per_hour ?? null,
    state,
    reason: reason ?? null,
    next_at: timeText(trigger.nextMs),
    last_run: typeof progress.last_run === 'string' ? progress.last_run : null,
    gap_at: timeText(progress.gap_ms),
    created_at: meta.created_at ?? meta.ts,
    updated_at: meta.ts,
  };
  return stringifyExactJson(view);
}
