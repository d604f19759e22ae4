import { Controller } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { StateError } from '#contracts';
import { AccessStore, REVOCATION_KINDS, type RevocationTarget } from '../../auth';
import { invalidField } from '../../http/errors';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { OptionalField, wholeNumber } from '../requests/fields';

const TEN_YEARS_SECONDS = 315_576_000;
const path = [
  { name: 'kind', description: 'jti for a token, sub for a subject, kid for a key', example: 'jti' },
  { name: 'value', description: 'Its id, percent-encoded', example: 'worker-7' },
];

class RevocationDto {
  @OptionalField(wholeNumber(1, TEN_YEARS_SECONDS), {
    example: 86_400,
    description: 'Deletes the revocation after this time. Default: never',
  })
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
@Controller()
export class RevocationsController {
  constructor(private readonly store: AccessStore) {}

  @Route('GET /admin/revocations', {
    capability: 'ADMIN',
    summary: 'List the revocations',
    response: RevocationView,
    isArray: true,
  })
  list(): Promise<RevocationView[]> {
    return this.store.revocations();
  }

  @Route('PUT /admin/revocations/:kind/:value', {
    capability: 'ADMIN',
    emptyBody: {},
    body: RevocationDto,
    summary: 'Revoke a token, a subject or a key, and end its open requests on every node',
    path,
    response: RevocationView,
    errors: ['conflict', 'not_ready'],
  })
  revoke(request: HttpRequest<RevocationDto>): Promise<RevocationView> {
    const { kind, value } = targetOf(request);
    const own = request.access.capability;
    if ((kind === 'kid' && value === own?.keyId) || (kind === 'sub' && value === own?.subject)) {
      throw new StateError(
        'conflict',
        `Revoking the ${kind} of your own token could lock out every administrator. Use a token with another ${kind}.`,
      );
    }
    return this.store.revoke({ kind, value }, request.body.ttl_seconds ?? undefined);
  }

  @Route('DELETE /admin/revocations/:kind/:value', {
    capability: 'ADMIN',
    summary: 'Delete a revocation; its tokens are valid again',
    path,
    status: 204,
    errors: ['not_found'],
  })
  async remove(request: HttpRequest, reply: FastifyReply): Promise<void> {
    await this.store.deleteRevocation(targetOf(request));
    reply.code(204).send();
  }
}

function targetOf({ params }: HttpRequest): RevocationTarget {
  const { kind, value } = params as RevocationTarget;
  if (!REVOCATION_KINDS.includes(kind))
    throw invalidField('kind', `must be one of ${REVOCATION_KINDS.join(', ')}`);
  // No other limit: each value that a token can carry must be revocable.
  if (value === '') throw invalidField('value', 'must not be empty');
  return { kind, value };
}
