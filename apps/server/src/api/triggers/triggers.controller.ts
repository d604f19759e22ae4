import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS, RUN_IDS, StateError, stringifyExactJson, type TriggerAction } from '#contracts';
import type { Engine } from '#replication';
import { missingTrigger, StoredTrigger } from '#state-machine';
import { Authorizer } from '../../auth';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { type Parameter, Route } from '../openapi';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import {
  IDEMPOTENCY_HEADERS,
  IdPageParameters,
  NoParameters,
  readOptions,
  ReadParameters,
} from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { rejection, sendDeleted, sendJson, sendPage } from '../responses/responses';
import { runIdOf } from '../runs/runs.controller';
import { type Done, EngineWrites } from '../writes/engine-writes';
import { triggerJson, TriggerView } from './trigger.view';
import { definitionJsonOf, firstCronMs, keepsPause, TriggerDto } from './triggers.dto';

const TRIGGER_PATH: readonly Parameter[] = [
  { name: 'id', description: 'Id of the trigger, percent-encoded', example: 'briefing' },
];

/** The routes of triggers; see docs/reference/triggers.md. */
@ApiTags('runs')
@Controller()
export class TriggersController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
    private readonly writes: EngineWrites,
  ) {}

  @Route('PUT /v1/:ns/triggers/:id', {
    capability: 'PUT',
    metric: 'trigger_put',
    body: TriggerDto,
    query: NoParameters,
    summary: 'Create or replace a trigger, which sends runs at times or after changes',
    path: TRIGGER_PATH,
    response: TriggerView,
    headers: IDEMPOTENCY_HEADERS,
    errors: [
      'conflict',
      'idempotency_key_reused',
      'overloaded',
      'not_ready',
      'storage_full',
      'quota_exceeded',
    ],
  })
  async put(request: HttpRequest<TriggerDto>, reply: FastifyReply): Promise<void> {
    const { access, body } = request;
    // The runs of a filter reveal the ids and the content of the objects that it matches.
    if (body.changes) this.authorizer.requireOperations(access, ['GET']);
    const { commitSeq, results } = await this.commit(request, reply, {
      type: 'put_trigger',
      id: runIdOf(request),
      definitionJson: definitionJsonOf(access.ns, body),
      isPaused: body.paused === true,
      keepsPause: keepsPause(body),
      nextMs: firstCronMs(body, this.engine.time.nowMs()),
    });
    const trigger = results[0]?.kind === 'object' ? StoredTrigger.parse(results[0].json) : undefined;
    if (!trigger) throw new Error('the engine returned no trigger');
    sendJson(reply, commitSeq, triggerJson(trigger, access));
  }

  @Route('GET /v1/:ns/triggers/:id', {
    capability: 'GET',
    metric: 'trigger_get',
    query: ReadParameters,
    summary: 'Get a trigger',
    path: TRIGGER_PATH,
    response: TriggerView,
    errors: ['not_found'],
  })
  async get(request: HttpRequest<unknown, ReadParameters>, reply: FastifyReply): Promise<void> {
    const { access, query } = request;
    const id = runIdOf(request);
    const read = { kind: 'get', ns: access.ns, id: RUN_IDS.trigger + id } as const;
    const { outcome, commitSeq } = await this.engine.read(read, readOptions(access, query));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    const trigger = outcome.kind === 'object' ? StoredTrigger.parse(outcome.json) : undefined;
    if (!trigger) throw new StateError('not_found', missingTrigger(id));
    sendJson(reply, commitSeq, triggerJson(trigger));
  }

  @Route('GET /v1/:ns/triggers', {
    capability: 'GET',
    metric: 'trigger_list',
    query: IdPageParameters,
    summary: 'List the triggers of a namespace, ordered by id',
    response: TriggerView,
    isArray: true,
  })
  async list({ access, query }: HttpRequest<unknown, IdPageParameters>, reply: FastifyReply): Promise<void> {
    const { prefix = '', limit = LIMITS.pageRowsDefault, cursor } = query;
    const read = { kind: 'list', ns: access.ns, prefix: RUN_IDS.trigger + prefix, limit, cursor } as const;
    const { outcome, commitSeq } = await this.engine.read(read, readOptions(access, query));
    if (outcome.kind !== 'page') return sendPage(reply, { outcome, commitSeq });
    const triggers = outcome.objects.flatMap((json) => StoredTrigger.parse(json) ?? []);
    const objects = triggers.map((trigger) => Buffer.from(triggerJson(trigger)));
    sendPage(reply, { outcome: { ...outcome, objects }, commitSeq });
  }

  @Route('DELETE /v1/:ns/triggers/:id', {
    capability: ['DELETE', 'PUT'],
    metric: 'trigger_delete',
    query: NoParameters,
    summary: 'Delete a trigger. The runs that it has sent remain',
    status: 204,
    path: TRIGGER_PATH,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['not_found', 'idempotency_key_reused', 'overloaded', 'not_ready'],
  })
  async remove(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const { commitSeq } = await this.commit(request, reply, { type: 'delete_trigger', id: runIdOf(request) });
    sendDeleted(reply, commitSeq);
  }

  private commit(request: HttpRequest, reply: FastifyReply, action: TriggerAction): Promise<Done> {
    const { access, headers, params, body } = request;
    refuseConditions(headers, ALL_CONDITIONS, 'does not apply to triggers');
    const requested = (): Buffer => Buffer.from(stringifyExactJson([action.type, params, body]));
    const idempotency = idempotencyKeyOf(headers, requested);
    const provenance = provenanceOf(request);
    return this.writes.commit(request, reply, {
      kind: 'runs',
      ns: access.ns,
      action,
      idempotency,
      provenance,
    });
  }
}
