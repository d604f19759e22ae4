import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS, RUN_IDS, RUN_TYPES, type RunAction, stringifyExactJson } from '#contracts';
import type { Engine } from '#replication';
import { StoredRun } from '#state-machine';
import { Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import { pathParameter } from '../../http/identifiers';
import type { ApiReply, ApiRequest, HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { type Parameter, Route } from '../openapi';
import { ALL_CONDITIONS, fenceOf, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { FENCE_HEADERS, IDEMPOTENCY_HEADERS, NoParameters, readOptions } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { sendJson } from '../responses/responses';
import { type Done, EngineWrites } from '../writes/engine-writes';
import { LiveRuns } from './live-runs';
import { RetryPlans } from './retry-plans';
import { runJson, RunView } from './run.view';
import {
  AnswerDto,
  EventsParameters,
  RetryDto,
  RUN_NAME,
  RunParameters,
  sendOf,
  SendRunDto,
  ThreadDto,
} from './runs.dto';

export const RUN_PATH: readonly Parameter[] = [
  { name: 'id', description: 'Id of the run, percent-encoded', example: 'message-1' },
];

const SEND_ERRORS = [
  'not_found',
  'conflict',
  'thread_busy',
  'idempotency_key_reused',
  'overloaded',
  'not_ready',
  'storage_full',
  'quota_exceeded',
] as const;

class TerminatedView {
  @ApiProperty({
    type: 'integer',
    example: 1,
    description: 'The position from which on the thread has none of these runs',
  })
  commit_seq!: number;
}

/** The routes of those who send, follow and answer runs. */
@ApiTags('runs')
@Controller()
export class RunsController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
    private readonly writes: EngineWrites,
    private readonly live: LiveRuns,
    private readonly plans: RetryPlans,
  ) {}

  @Route('POST /v1/:ns/runs', {
    capability: 'PUT',
    metric: 'run_send',
    isOnChannels: true,
    body: SendRunDto,
    query: NoParameters,
    summary: 'Send a run to a thread',
    response: RunView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [...SEND_ERRORS, 'fence_stale'],
  })
  async send(request: ApiRequest<SendRunDto>, reply: ApiReply): Promise<void> {
    const action = { fence: fenceOf(request.headers), ...sendOf(request.body) };
    sendRun(request, reply, await this.commit(request, reply, action));
  }

  @Route('GET /v1/:ns/runs/:id', {
    capability: 'GET',
    metric: 'run_get',
    isOnChannels: true,
    query: RunParameters,
    summary: 'Get a run, or wait until it is waiting or finished',
    path: RUN_PATH,
    response: RunView,
    errors: ['not_found', 'too_many_watchers'],
  })
  async get(request: ApiRequest<unknown, RunParameters>, reply: ApiReply): Promise<void> {
    const { run, seq } = await this.live.paused(
      request,
      runIdOf(request),
      (request.query.wait_seconds ?? 0) * 1_000,
    );
    sendJson(reply, seq, runJson(run));
  }

  @Route('GET /v1/:ns/runs/:id/events', {
    capability: ['WATCH', 'GET'],
    metric: 'run_events',
    query: EventsParameters,
    summary: 'Follow the events of a run, until the event end',
    path: RUN_PATH,
    headers: [{ name: 'Last-Event-ID', description: 'Replaces after', example: '0' }],
    contentType: 'text/event-stream',
    empty: 'The client has all events',
    errors: ['not_found', 'compacted', 'too_many_watchers'],
  })
  events(request: HttpRequest<unknown, EventsParameters>, reply: FastifyReply): Promise<void> {
    const last = request.headers['last-event-id'] as string | undefined;
    return this.live.sendEvents(reply, runIdOf(request), last || request.query.after);
  }

  @Route('POST /v1/:ns/runs/:id/answers', {
    capability: ['PUT', 'ANSWER'],
    metric: 'run_answer',
    body: AnswerDto,
    query: NoParameters,
    summary: 'Answer an open question of a run',
    path: RUN_PATH,
    response: RunView,
    headers: IDEMPOTENCY_HEADERS,
    errors: [
      'not_found',
      'already_answered',
      'conflict',
      'idempotency_key_reused',
      'overloaded',
      'not_ready',
    ],
  })
  async answer(request: HttpRequest<AnswerDto>, reply: FastifyReply): Promise<void> {
    const { access, body } = request;
    this.authorizer.authorizeAnswer(access);
    const valueJson = stringifyExactJson(body.value ?? null);
    const action = {
      type: 'answer',
      id: runIdOf(request),
      question: body.question,
      valueJson,
      limitBytes: access.bodyLimitBytes,
    } as const;
    sendRun(request, reply, await this.commit(request, reply, action));
  }

  @Route('POST /v1/:ns/runs/:id/stop', {
    capability: 'PUT',
    metric: 'run_stop',
    body: NoParameters,
    emptyBody: {},
    query: NoParameters,
    summary: 'Stop a run. A running one keeps that status until its worker has ended the handler',
    path: RUN_PATH,
    response: RunView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['not_found', 'idempotency_key_reused', 'overloaded', 'not_ready'],
  })
  async stop(request: HttpRequest, reply: FastifyReply): Promise<void> {
    sendRun(request, reply, await this.commit(request, reply, { type: 'stop', id: runIdOf(request) }));
  }

  @Route('POST /v1/:ns/runs/:id/retry', {
    capability: 'PUT',
    metric: 'run_retry',
    body: RetryDto,
    emptyBody: {},
    query: NoParameters,
    summary: 'Return the run that continues a failed one, and send it if there is none',
    path: RUN_PATH,
    response: RunView,
    headers: IDEMPOTENCY_HEADERS,
    errors: SEND_ERRORS,
  })
  async retry(request: HttpRequest<RetryDto>, reply: FastifyReply): Promise<void> {
    const { access, headers, body } = request;
    const id = runIdOf(request);
    const fromStep = body.from_step ?? undefined;
    refuseConditions(headers, ALL_CONDITIONS, 'does not apply to runs');
    if (fromStep === undefined) await this.plans.refuseIfInVain(access, id);
    for (const action of fromStep === undefined ? [] : await this.plans.discardsFrom(access, id, fromStep)) {
      const command = { kind: 'runs', ns: access.ns, action, provenance: provenanceOf(request) } as const;
      await this.writes.commit(request, reply, command).catch((error: unknown) => {
        // A concurrent retry may have sent the successor, which is then the result of this one.
        return this.plans.rethrowUnlessContinued(access, id, error);
      });
    }
    const isFromStep = fromStep !== undefined || undefined;
    sendRun(request, reply, await this.commit(request, reply, { type: 'retry', id, isFromStep }));
  }

  @Route('POST /v1/:ns/runs/terminate', {
    capability: ['DELETE', 'PUT'],
    metric: 'run_terminate',
    body: ThreadDto,
    query: NoParameters,
    summary: 'Stop all runs of a thread at once, and refuse further writes of their worker',
    response: TerminatedView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['idempotency_key_reused', 'overloaded', 'not_ready'],
  })
  async terminate(request: HttpRequest<ThreadDto>, reply: FastifyReply): Promise<void> {
    const { thread } = request.body;
    refuseConditions(request.headers, ALL_CONDITIONS, 'does not apply to runs');
    await this.stopDelayed(request, reply);
    const { commitSeq } = await this.commit(request, reply, { type: 'terminate', thread });
    const terminated: TerminatedView = { commit_seq: commitSeq };
    sendJson(reply, commitSeq, JSON.stringify(terminated));
  }

  /** The queue of a thread doesn't list its delayed runs. */
  private async stopDelayed(request: HttpRequest<ThreadDto>, reply: FastifyReply): Promise<void> {
    const { access, body } = request;
    const filter = {
      prefix: RUN_IDS.run,
      type: RUN_TYPES.run,
      tags: { thread: body.thread, paused: 'delay' },
    };
    let cursor: string | undefined;
    do {
      const query = {
        kind: 'query',
        ns: access.ns,
        ...filter,
        order: 'id',
        limit: LIMITS.pageRows,
        cursor,
      } as const;
      const { outcome } = await this.engine.read(query, readOptions(access, {}));
      if (outcome.kind !== 'page') return;
      for (const { id } of outcome.objects.flatMap((json) => StoredRun.parse(json) ?? [])) {
        const command = { kind: 'runs', ns: access.ns, action: { type: 'stop', id } } as const;
        await this.writes.commit(request, reply, { ...command, provenance: provenanceOf(request) });
      }
      cursor = outcome.nextCursor;
    } while (cursor !== undefined);
  }

  /** Repeats the command while it has reached its limit of work. */
  private async commit(request: ApiRequest, reply: ApiReply, action: RunAction): Promise<Done> {
    const { access, headers, params, body } = request;
    refuseConditions(
      headers,
      action.type === 'send' ? ['if-match', 'if-none-match'] : ALL_CONDITIONS,
      'does not apply to runs',
    );
    const requested = (): Buffer => Buffer.from(stringifyExactJson([action.type, params, body]));
    const idempotency = idempotencyKeyOf(headers, requested);
    const command = {
      kind: 'runs',
      ns: access.ns,
      action,
      idempotency,
      provenance: provenanceOf(request),
    } as const;
    for (;;) {
      const done = await this.writes.commit(request, reply, command);
      if (done.results.length > 0) return done;
    }
  }
}

export function runIdOf({ params }: ApiRequest): string {
  const id = pathParameter(params, 'id');
  const reason = RUN_NAME(id);
  if (reason !== undefined) throw invalidField('id', reason);
  return id;
}

function sendRun({ access }: ApiRequest, reply: ApiReply, { commitSeq, results: [result] }: Done): void {
  const run = result?.kind === 'object' ? StoredRun.parse(result.json) : undefined;
  if (!run) throw new Error('the engine returned no run');
  sendJson(reply, commitSeq, runJson(run, access));
}
