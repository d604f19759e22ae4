import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { QUEUE_REASONS, StateError, TIMELINE_TYPES, type TimelineItem } from '#contracts';
import type { Engine } from '#replication';
import { missingRun } from '#state-machine';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { NoParameters, readOptions } from '../requests/parameters';
import { rejection, sendJson } from '../responses/responses';
import { RUN_PATH, runIdOf } from './runs.controller';

const TIME = { type: String, format: 'date-time', example: '2026-11-23T09:00:00.000Z' };

class TimelineItemView {
  @ApiProperty({ enum: TIMELINE_TYPES, example: 'effect' })
  type!: string;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'refund',
    description: 'The name of an effect or a wait, the number of an attempt, or the agent of a queue',
  })
  name!: string | null;

  @ApiProperty(TIME)
  start!: string;

  @ApiProperty({ ...TIME, nullable: true, description: 'null while the item is open' })
  end!: string | null;

  @ApiProperty({ type: String, nullable: true, example: null })
  error!: string | null;

  @ApiProperty({
    type: String,
    enum: QUEUE_REASONS,
    required: false,
    nullable: true,
    example: 'no_worker',
    description: 'Of a queue; null if that is coarse',
  })
  reason?: string | null | undefined;

  @ApiProperty({ type: String, required: false, example: '4f1c…', description: 'Of a child: its run' })
  run?: string | undefined;

  @ApiProperty({
    type: [String],
    required: false,
    example: ['message-2'],
    description: 'Of a receive: the messages that it has taken',
  })
  messages?: readonly string[] | undefined;

  @ApiProperty({
    type: Boolean,
    required: false,
    example: true,
    description: 'The item stands for a period without a record',
  })
  coarse?: true | undefined;

  @ApiProperty({
    type: Boolean,
    required: false,
    example: true,
    description: 'Items before this one were left out, because of the size limit',
  })
  follows_gap?: true | undefined;
}

@ApiTags('runs')
@Controller()
export class TimelineController {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  @Route('GET /v1/:ns/runs/:id/timeline', {
    capability: 'GET',
    metric: 'run_timeline',
    query: NoParameters,
    summary: 'List the times in the queue, the attempts, the effects and the waits of a run',
    path: RUN_PATH,
    response: TimelineItemView,
    isArray: true,
    errors: ['not_found', 'not_ready'],
  })
  async timeline(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const { access } = request;
    const id = runIdOf(request);
    const maxRunning = this.engine.namespaces.settings(access.ns)?.maxRunning;
    const { outcome, commitSeq } = await this.engine.read(
      { kind: 'runTimeline', ns: access.ns, id, maxRunning },
      readOptions(access, {}),
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'runTimeline') throw new StateError('not_found', missingRun(id));
    sendJson(reply, commitSeq, JSON.stringify(outcome.items.map(viewOf)));
  }
}

function viewOf(item: TimelineItem): TimelineItemView {
  const { type, name, startMs, endMs, error, run, messages } = item;
  return {
    type,
    name,
    start: new Date(startMs).toISOString(),
    end: endMs === null ? null : new Date(endMs).toISOString(),
    error,
    reason: type === 'queue' ? (item.reason ?? null) : undefined,
    run,
    messages,
    coarse: item.isCoarse,
    follows_gap: item.followsGap,
  };
}
