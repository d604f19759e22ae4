import { hash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import {
  type CommitSeq,
  COPIES_LEVEL,
  type ErasureFilter,
  LIMITS,
  RETRIES_LEVEL,
  StateError,
} from '#contracts';
import { type Engine, PastReads } from '#replication';
import { matchesWholeThreads, mayMatchRuns } from '#state-machine';
import { Authorizer } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { invalidField } from '../../http/errors';
import { pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { deletionQuery } from '../deletions/deletions.service';
import { Route } from '../openapi';
import { FilterDto } from '../query/query.dto';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { OptionalField } from '../requests/fields';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { IDEMPOTENCY_HEADERS, NoParameters, readOptions } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { RUN_NAME } from '../runs/runs.dto';
import { EngineWrites } from '../writes/engine-writes';
import { shortageViews } from './disk-shortage.view';
import { ErasureView, viewOf } from './erasure.view';

/** A request waits this long for the removal of the rows, so that the client's next read usually finds none. */
const REMOVAL_MS = 5_000;
const POLL_MS = 100;
const EMPTY = ['null', '""', '{}'];

class ErasureDto extends FilterDto {
  @OptionalField(RUN_NAME, {
    description: 'A thread whose runs are erased in addition to the matching objects',
  })
  runs_of?: string;
}

@ApiTags('objects')
@Controller()
export class ErasuresController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly writes: EngineWrites,
    private readonly authorizer: Authorizer,
  ) {}

  @Route('POST /v1/:ns/erase', {
    capability: 'DELETE',
    metric: 'erase',
    body: ErasureDto,
    query: NoParameters,
    summary: 'Start to erase matching objects and their history from the files of every node',
    status: 202,
    response: ErasureView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['idempotency_key_reused', 'overloaded', 'not_ready'],
  })
  async erase(request: HttpRequest<ErasureDto>, reply: FastifyReply): Promise<void> {
    const body = request.body;
    if (this.config.erasureRoundsPerDay === 0)
      throw new StateError(
        'operation_denied',
        'Erasures are disabled. An operator can enable them with ERASURE_ROUNDS_PER_DAY.',
      );
    refuseConditions(request.headers, ALL_CONDITIONS, 'does not apply to an erasure');
    // A missing value in the client's program must not widen the filter.
    for (const [name, value] of Object.entries(body))
      if (EMPTY.includes(JSON.stringify(value)))
        throw invalidField(name, 'must not be empty; set or omit it');
    const { ns, tags, type, prefix, ids, where } = deletionQuery(request);
    const filter = { tags, type, prefix, ids, where, runsOf: body.runs_of };
    if (mayMatchRuns(filter) && !matchesWholeThreads(filter))
      this.authorizer.authorizeRunsWrite(request.access);
    if (Buffer.byteLength(JSON.stringify(filter)) > LIMITS.erasureFilterBytes)
      throw invalidField(
        'body',
        `the filter exceeds ${LIMITS.erasureFilterBytes} bytes; split it into several erasures`,
      );
    const id = await this.start(request, reply, filter);
    const endMs = performance.now() + REMOVAL_MS;
    let erasure = await this.read(ns, id, reply);
    while (erasure.state === 'removing' && performance.now() < endMs && !request.socket.destroyed) {
      await delay(POLL_MS);
      erasure = await this.read(ns, id, reply);
    }
    reply
      .code(202)
      .header('location', `/v1/${encodeURIComponent(ns)}/erasures/${id}`)
      .send(erasure);
  }

  @Route('GET /v1/:ns/erasures/:id', {
    capability: 'GET',
    metric: 'erasure',
    summary: 'Get the progress of an erasure and, once it is done, its receipt',
    path: [{ name: 'id', description: 'Id of the erasure', example: '12' }],
    response: ErasureView,
    errors: ['not_found'],
  })
  async erasure(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const id = pathParameter(request.params, 'id');
    const position = /^\d+$/.test(id) ? Number(id) : NaN;
    if (!Number.isSafeInteger(position)) throw unknownErasure();
    const { ns } = request.access;
    const erasure = await this.read(ns, position, reply);
    const shortages = erasure.state === 'done' ? [] : await this.engine.shortagesOf(ns);
    // An erasure only completes after the move of its namespace.
    const delaying = shortages.filter(({ work }) => work === 'erasure' || work === 'move');
    reply.send({
      ...erasure,
      waiting_for_disk: shortageViews(delaying),
    });
  }

  /** Starts an erasure, and returns its id. */
  private async start(request: HttpRequest, reply: FastifyReply, filter: ErasureFilter): Promise<CommitSeq> {
    const given = idempotencyKeyOf(request.headers, () => Buffer.from(JSON.stringify(filter)));
    const digestsKeys = this.engine.commandLevel >= RETRIES_LEVEL || undefined;
    // The record outlives the erasure, and its key may name the erased person.
    const idempotency = given && !digestsKeys ? { ...given, key: `\n${hash('sha256', given.key)}` } : given;
    const { ns } = request.access;
    const outcome = await this.writes.commit(request, reply, {
      kind: 'erasure',
      ns,
      filter,
      digestsKeys,
      coversStreams: this.engine.commandLevel >= COPIES_LEVEL || undefined,
      idempotency,
      provenance: provenanceOf(request),
    });
    return outcome.commitSeq;
  }

  private async read(ns: string, id: number, reply: FastifyReply): Promise<ErasureView> {
    const { outcome, commitSeq } = await this.engine.read({ kind: 'erasure', ns, id }, readOptions({ ns }));
    if (outcome.kind !== 'erasure') throw unknownErasure();
    reply.header('x-commit-seq', String(commitSeq));
    const request = { kind: 'forks', ns, limit: LIMITS.pageRows } as const;
    const { forks } = await new PastReads(this.engine, readOptions({ ns })).read(request, 'forks');
    return viewOf(
      ns,
      outcome.erasure,
      forks.map((fork) => fork.ns),
      this.config,
    );
  }
}

function unknownErasure(): StateError {
  return new StateError(
    'not_found',
    'This namespace has no such erasure. Use the id from the response of POST /v1/{ns}/erase.',
  );
}
