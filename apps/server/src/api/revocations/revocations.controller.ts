import { Body, Controller, Delete, Get, HttpCode, Put, Req } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import type { FastifyRequest } from 'fastify';
import { StateError } from '#contracts';
import { accessOf, AccessStore, REVOCATION_KINDS, type RevocationTarget } from '../../auth';
import { invalidField } from '../../http/errors';
import { Describe } from '../openapi';
import { BODY_ERRORS } from '../requests/parameters';
import { Valid, wholeNumber } from '../requests/validation';

const TEN_YEARS_SECONDS = 315_576_000;
const path = [
  { name: 'kind', description: 'jti for a token, sub for a subject, kid for a key', example: 'jti' },
  { name: 'value', description: 'Its id, percent-encoded', example: 'worker-7' },
];

class RevocationDto {
  @ApiProperty({
    required: false,
    type: 'integer',
    example: 86_400,
    description: 'Deletes the revocation after this time. Default: never',
  })
  @IsOptional()
  @Valid(wholeNumber(1, TEN_YEARS_SECONDS))
  ttl_seconds?: number | null;
}

class RevocationView {
  @ApiProperty({ enum: REVOCATION_KINDS })
  kind!: string;

  @ApiProperty({ example: 'worker-7' })
  value!: string;

  @ApiProperty({ format: 'date-time' })
  revoked_at!: string;

  @ApiProperty({ type: String, format: 'date-time', nullable: true })
  expires_at!: string | null;
}

@ApiTags('admin')
@Controller('admin/revocations')
export class RevocationsController {
  constructor(private readonly store: AccessStore) {}

  @Get()
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'List the revocations',
    path: [],
    status: 200,
    response: RevocationView,
    isArray: true,
  })
  list(): Promise<RevocationView[]> {
    return this.store.revocations();
  }

  @Put(':kind/:value')
  @RouteConfig({ capability: 'ADMIN', emptyBody: {} })
  @Describe({
    summary: 'Revoke a token, a subject or a key, and end its open requests on every node',
    path,
    status: 200,
    response: RevocationView,
    errors: ['conflict', 'not_ready', ...BODY_ERRORS],
  })
  revoke(@Body() body: RevocationDto, @Req() request: FastifyRequest): Promise<RevocationView> {
    const { kind, value } = targetOf(request);
    const own = accessOf(request).capability;
    if ((kind === 'kid' && value === own?.keyId) || (kind === 'sub' && value === own?.subject)) {
      throw new StateError(
        'conflict',
        `Revoking the ${kind} of your own token could lock out every administrator. Use a token with another ${kind}.`,
      );
    }
    return this.store.revoke({ kind, value }, body.ttl_seconds ?? undefined);
  }

  @Delete(':kind/:value')
  @HttpCode(204)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Delete a revocation; its tokens are valid again',
    path,
    status: 204,
    errors: ['not_found'],
  })
  remove(@Req() request: FastifyRequest): Promise<void> {
    return this.store.deleteRevocation(targetOf(request));
  }
}

function targetOf({ params }: FastifyRequest): RevocationTarget {
  const { kind, value } = params as RevocationTarget;
  if (!REVOCATION_KINDS.includes(kind))
    throw invalidField('kind', `must be one of ${REVOCATION_KINDS.join(', ')}`);
  // No other limit: each value that a token can carry must be revocable.
  if (value === '') throw invalidField('value', 'must not be empty');
  return { kind, value };
}
