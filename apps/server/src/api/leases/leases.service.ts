import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type LeaseCommand, StateError } from '#contracts';
import type { Engine } from '#replication';
import { accessOf } from '../../auth';
import { checkId, pathParameter } from '../../http/identifiers';
import { ENGINE } from '../../replication';
import { refuseConditions } from '../requests/conditions';
import { idempotencyOf } from '../requests/idempotency-key';
import { type ReadParameters, readOptions } from '../requests/parameters';
import { refuseParameters } from '../requests/validation';
import { rejection, sendDeleted, sendLease } from '../responses/responses';
import { EngineWrites } from '../writes/engine-writes';

const CONDITIONS = ['if-match', 'if-none-match', 'if-resource', 'if-fence'] as const;

/** Converts lease requests into engine commands and reads. */
@Injectable()
export class LeasesService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly writes: EngineWrites,
  ) {}

  async change(
    { ttl, ...lease }: Pick<LeaseCommand, 'action' | 'key' | 'owner' | 'token'> & { readonly ttl?: number },
    request: FastifyRequest,
    reply: FastifyReply,
  ): Promise<void> {
    refuseConditions(
      request.headers,
      CONDITIONS,
      'does not apply to leases; send the fencing token as token in the body',
    );
    const ttlMs = ttl === undefined ? undefined : ttl * 1_000;
    refuseParameters(request);
    const command: LeaseCommand = { kind: 'lease', ns: accessOf(request).ns, ...lease, ttlMs };
    const idempotency = idempotencyOf(request.headers, command);
    const { commitSeq, results } = await this.writes.commit(reply, { ...command, idempotency });
    const result = results[0];
    if (result?.kind === 'lease') sendLease(reply, result.lease, commitSeq);
    else sendDeleted(reply, commitSeq);
  }

  async get(parameters: ReadParameters, request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const key = checkId(pathParameter(request.params, 'key'), 'key');
    const { outcome, commitSeq } = await this.engine.read(
      { kind: 'lease', ns: accessOf(request).ns, key },
      readOptions(parameters),
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'lease') throw new StateError('not_found', 'The lease is free. Acquire it first.');
    sendLease(reply, outcome.lease, commitSeq);
  }
}
