import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags, PickType } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { type LeaseCommand, LIMITS, StateError, TENANCY_KEY } from '#contracts';
import type { Engine } from '#replication';
import { invalidField } from '../../http/errors';
import { checkId, idError, pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { Field, wholeNumber } from '../requests/fields';
import { idempotencyOf } from '../requests/idempotency-key';
import {
  IDEMPOTENCY_HEADERS,
  LEASE_PATH,
  NoParameters,
  readOptions,
  ReadParameters,
} from '../requests/parameters';
import { rejection, sendDeleted, sendLease } from '../responses/responses';
import { EngineWrites } from '../writes/engine-writes';

/** Fields of all lease requests. */
export class LeaseFields {
  @Field(idError, { example: 'task-1', description: 'Name of the lease; the rules for object ids apply' })
  key!: string;

  @Field(ownerError, { example: 'worker-7' })
  owner!: string;

  @Field(wholeNumber(0), { example: 12, description: 'The fencing token returned by acquire' })
  token!: number;

  @Field(wholeNumber(LIMITS.leaseMinSeconds, LIMITS.leaseMaxSeconds), {
    example: 30,
    description: 'Time to live in seconds',
  })
  ttl!: number;
}

class AcquireLeaseDto extends PickType(LeaseFields, ['key', 'owner', 'ttl']) {}
class RenewLeaseDto extends PickType(LeaseFields, ['key', 'owner', 'token', 'ttl']) {}
class ReleaseLeaseDto extends PickType(LeaseFields, ['key', 'owner', 'token']) {}

function ownerError(owner: unknown): string | undefined {
  if (typeof owner !== 'string' || owner.length === 0) return 'must be a non-empty string';
  return Buffer.byteLength(owner) > LIMITS.leaseOwnerBytes
    ? `must be at most ${LIMITS.leaseOwnerBytes} bytes`
    : undefined;
}

/** A lease in a response; used only for the documentation. */
export class LeaseView {
  @ApiProperty({ example: 'task-1' })
  key!: string;

  @ApiProperty({ example: 'worker-7' })
  owner!: string;

  @ApiProperty({ type: 'integer', example: 12, description: 'The fencing token; it only increases' })
  token!: number;

  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:30.000Z' })
  expires_at!: string;
}

@ApiTags('leases')
@Controller()
export class LeasesController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly writes: EngineWrites,
  ) {}

  @Route('POST /v1/:ns/lease/acquire', {
    capability: 'LEASE',
    metric: 'lease_acquire',
    body: AcquireLeaseDto,
    query: NoParameters,
    summary: 'Acquire a free lease; returns a new fencing token',
    response: LeaseView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['lease_held', 'idempotency_key_reused', 'overloaded', 'storage_full'],
  })
  acquire(request: HttpRequest<AcquireLeaseDto>, reply: FastifyReply): Promise<void> {
    const lease = request.body;
    return this.change({ action: 'acquire', ...lease }, request, reply);
  }

  @Route('POST /v1/:ns/lease/renew', {
    capability: 'LEASE',
    metric: 'lease_renew',
    isUrgent: true,
    body: RenewLeaseDto,
    query: NoParameters,
    summary: 'Extend a lease to ttl seconds from now',
    response: LeaseView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['lease_lost', 'idempotency_key_reused', 'overloaded'],
  })
  renew(request: HttpRequest<RenewLeaseDto>, reply: FastifyReply): Promise<void> {
    const lease = request.body;
    return this.change({ action: 'renew', ...lease }, request, reply);
  }

  @Route('POST /v1/:ns/lease/release', {
    capability: 'LEASE',
    metric: 'lease_release',
    isUrgent: true,
    body: ReleaseLeaseDto,
    query: NoParameters,
    summary: 'Release a lease',
    status: 204,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['lease_lost', 'idempotency_key_reused', 'overloaded'],
  })
  release(request: HttpRequest<ReleaseLeaseDto>, reply: FastifyReply): Promise<void> {
    const lease = request.body;
    return this.change({ action: 'release', ...lease }, request, reply);
  }

  @Route('GET /v1/:ns/lease/:key', {
    capability: 'LEASE',
    metric: 'lease_get',
    query: ReadParameters,
    summary: 'Get the holder of a lease; 404 if it is free',
    path: LEASE_PATH,
    response: LeaseView,
    errors: ['not_found'],
  })
  async get(request: HttpRequest<unknown, ReadParameters>, reply: FastifyReply): Promise<void> {
    const key = checkId(pathParameter(request.params, 'key'), 'key');
    const { outcome, commitSeq } = await this.engine.read(
      { kind: 'lease', ns: request.access.ns, key },
      readOptions(request.access, request.query),
    );
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'lease') throw new StateError('not_found', 'The lease is free. Acquire it first.');
    sendLease(reply, outcome.lease, commitSeq);
  }

  private async change(
    { ttl, ...lease }: Pick<LeaseCommand, 'action' | 'key' | 'owner' | 'token'> & { readonly ttl?: number },
    request: HttpRequest,
    reply: FastifyReply,
  ): Promise<void> {
    refuseConditions(
      request.headers,
      ALL_CONDITIONS,
      'does not apply to leases; send the fencing token as token in the body',
    );
    if (lease.key.startsWith(TENANCY_KEY))
      throw invalidField(
        'key',
        `must not begin with ${TENANCY_KEY}, because the server manages those leases`,
      );
    const ttlMs = ttl === undefined ? undefined : ttl * 1_000;
    const command: LeaseCommand = { kind: 'lease', ns: request.access.ns, ...lease, ttlMs };
    const idempotency = idempotencyOf(request.headers, command);
    const { commitSeq, results } = await this.writes.commit(request, reply, { ...command, idempotency });
    const result = results[0];
    if (result?.kind === 'lease') sendLease(reply, result.lease, commitSeq);
    else sendDeleted(reply, commitSeq);
  }
}
