import { Body, Controller, Get, Post, Query, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags, ApiProperty, PickType } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LIMITS } from '#contracts';
import { idError } from '../../http/identifiers';
import { Describe } from '../openapi';
import { BODY_ERRORS, IDEMPOTENCY_HEADERS, LEASE_PATH, ReadParameters } from '../requests/parameters';
import { Valid, wholeNumber } from '../requests/validation';
import { LeasesService } from './leases.service';

/** Fields of all lease requests. */
export class LeaseFields {
  @ApiProperty({ example: 'task-1', description: 'Name of the lease; the rules for object ids apply' })
  @Valid(idError)
  key!: string;

  @ApiProperty({ example: 'worker-7' })
  @Valid(ownerError)
  owner!: string;

  @ApiProperty({
    type: 'integer',
    example: 12,
    description: 'The fencing token returned by acquire',
  })
  @Valid(wholeNumber(0, Number.MAX_SAFE_INTEGER))
  token!: number;

  @ApiProperty({
    type: 'integer',
    minimum: LIMITS.leaseMinSeconds,
    maximum: LIMITS.leaseMaxSeconds,
    example: 30,
    description: 'Time to live in seconds',
  })
  @Valid(wholeNumber(LIMITS.leaseMinSeconds, LIMITS.leaseMaxSeconds))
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
@Controller('v1/:ns/lease')
export class LeasesController {
  constructor(private readonly leases: LeasesService) {}

  @Post('acquire')
  @RouteConfig({ capability: 'LEASE', operation: 'lease_acquire' })
  @Describe({
    summary: 'Acquire a free lease; returns a new fencing token',
    status: 200,
    response: LeaseView,
    headers: IDEMPOTENCY_HEADERS,
    errors: [...BODY_ERRORS, 'lease_held', 'idempotency_key_reused', 'overloaded', 'storage_full'],
  })
  acquire(
    @Body() lease: AcquireLeaseDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.leases.change({ action: 'acquire', ...lease }, request, reply);
  }

  @Post('renew')
  @RouteConfig({ capability: 'LEASE', operation: 'lease_renew' })
  @Describe({
    summary: 'Extend a lease to ttl seconds from now',
    status: 200,
    response: LeaseView,
    headers: IDEMPOTENCY_HEADERS,
    errors: [...BODY_ERRORS, 'lease_lost', 'idempotency_key_reused', 'overloaded'],
  })
  renew(
    @Body() lease: RenewLeaseDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.leases.change({ action: 'renew', ...lease }, request, reply);
  }

  @Post('release')
  @RouteConfig({ capability: 'LEASE', operation: 'lease_release' })
  @Describe({
    summary: 'Release a lease',
    status: 204,
    headers: IDEMPOTENCY_HEADERS,
    errors: [...BODY_ERRORS, 'lease_lost', 'idempotency_key_reused', 'overloaded'],
  })
  release(
    @Body() lease: ReleaseLeaseDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.leases.change({ action: 'release', ...lease }, request, reply);
  }

  @Get(':key')
  @RouteConfig({ capability: 'LEASE', operation: 'lease_get' })
  @Describe({
    summary: 'Get the holder of a lease; 404 if it is free',
    path: LEASE_PATH,
    status: 200,
    response: LeaseView,
    errors: ['not_found'],
  })
  get(
    @Query() parameters: ReadParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.leases.get(parameters, request, reply);
  }
}
