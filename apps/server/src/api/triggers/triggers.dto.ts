import { IntersectionType, PickType } from '@nestjs/swagger';
import { LIMITS, stringifyExactJson, type TriggerDefinition, type TriggerFilter } from '#contracts';
import { nextCronMs, zoneNamed } from '#replication';
import { invalidField } from '../../http/errors';
import { liveFilter, LiveFilterDto, strictFilterError } from '../query/live-filter';
import { OptionalField, rule, SWITCH, wholeNumber } from '../requests/fields';
import { millisecondsOf, NewRunDto, RUN_NAME, type Seconds, seconds, SendRunDto } from '../runs/runs.dto';

const TIME_ZONE = rule({ type: String }, (value) => {
  try {
    if (RUN_NAME(value) === undefined) return void zoneNamed(value as string);
  } catch {
    // Reported below.
  }
  return 'must be the name of a time zone, such as Europe/Berlin';
});

export class TriggerDto extends IntersectionType(NewRunDto, PickType(SendRunDto, ['retention_seconds'])) {
  @OptionalField(RUN_NAME, {
    example: '30 7 * * 1-5',
    description: 'Five fields, or six with the seconds first',
  })
  cron?: string | null;

  @OptionalField(TIME_ZONE, { example: 'Europe/Berlin', description: 'With cron. Default: UTC' })
  time_zone?: string | null;

  @OptionalField(seconds({ minimum: 1 }), { description: 'Fires at this interval, from its creation on' })
  every_seconds?: Seconds | null;

  @OptionalField(strictFilterError, {
    type: LiveFilterDto,
    description: 'Fires for each put or patch whose new version matches',
  })
  changes?: LiveFilterDto | null;

  @OptionalField(RUN_NAME, {
    description: 'Default: the id of a schedule; with changes, a thread for each object',
  })
  thread?: string | null;

  @OptionalField(SWITCH, { description: 'A paused trigger resumes from the present' })
  paused?: boolean | null;

  @OptionalField(SWITCH, { description: 'Pauses it until a request has paused: false' })
  keep_paused?: boolean | null;

  @OptionalField(seconds({ minimum: 0 }), {
    description: 'Delays each firing by a stable offset, up to this time',
  })
  spread_seconds?: Seconds | null;

  @OptionalField(wholeNumber(1), {
    description: `The most runs within any hour. Default with changes: ${LIMITS.triggerRunsPerHourDefault}`,
  })
  max_runs_per_hour?: number | null;
}

/** Returns the stored definition, whose fields always have the same order. */
export function definitionJsonOf(ns: string, body: TriggerDto): string {
  const causes = [body.cron, body.every_seconds, body.changes].filter(
    (cause) => cause !== undefined && cause !== null,
  );
  if (causes.length !== 1)
    throw invalidField('cron', 'a trigger needs exactly one of cron, every_seconds and changes');
  if (body.time_zone && !body.cron) throw invalidField('time_zone', 'applies only to cron');
  const definition: TriggerDefinition = {
    cron: body.cron ?? undefined,
    time_zone: body.time_zone ?? undefined,
    every_seconds: plainSeconds(body.every_seconds),
    changes: body.changes ? filterOf(ns, body.changes) : undefined,
    thread: body.thread ?? undefined,
    agent: body.agent ?? undefined,
    input: body.input ?? undefined,
    metadata: body.metadata ?? undefined,
    timeout_seconds: plainSeconds(body.timeout_seconds),
    retention_seconds: body.retention_seconds ?? undefined,
    spread_seconds: plainSeconds(body.spread_seconds),
    max_runs_per_hour: body.max_runs_per_hour ?? undefined,
  };
  const json = stringifyExactJson(definition);
  if (Buffer.byteLength(json) <= LIMITS.triggerBytes) return json;
  throw invalidField(
    'input',
    `a trigger can have ${LIMITS.triggerBytes} bytes; store large values as objects, and pass their ids`,
  );
}

/** `paused: false` has priority, because a client may send the other fields of a response again. */
export function keepsPause({ paused, keep_paused: keepPaused }: TriggerDto): boolean | undefined {
  return paused === false ? false : keepPaused || undefined;
}

function plainSeconds(given: Seconds | null | undefined): number | undefined {
  const ms = millisecondsOf(given);
  return ms === undefined ? undefined : ms / 1_000;
}

function filterOf(ns: string, changes: LiveFilterDto): TriggerFilter {
  const { prefix, type, tags } = liveFilter(ns, changes);
  return { prefix, type, tags, where: changes.where ?? undefined };
}

/** Returns the first time of a trigger's `cron`, if it has one. */
export function firstCronMs({ cron, time_zone: zone }: TriggerDto, nowMs: number): number | undefined {
  if (!cron) return undefined;
  let nextMs: number | undefined;
  try {
    nextMs = nextCronMs(cron, zone ?? 'UTC', nowMs);
  } catch (error) {
    throw invalidField(
      'cron',
      `is not a cron expression: ${(error as Error).message.replace(/^CronPattern: /, '')}`,
    );
  }
  if (nextMs === undefined) throw invalidField('cron', 'matches no day; check its day and its month');
  return nextMs;
}
