import { Controller } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { ADMIN_NAMESPACE } from '#contracts';
import { grantJson, OPERATIONS } from '#tokens';
import { AccessStore } from '../../auth';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { GrantView } from '../roles/roles.controller';
import { derivableToken } from './derivable-token';

/** The current permissions of a token. An open server returns only `roles` and `grants`. */
class TokenView {
  @ApiProperty({ required: false, description: 'The jti or a digest; revocations of the kind jti use it' })
  id?: string;

  @ApiProperty({ required: false })
  sub?: string;

  @ApiProperty({ required: false })
  kid?: string;

  @ApiProperty({ required: false, format: 'date-time' })
  expires_at?: string;

  @ApiProperty({ type: [String] })
  roles!: readonly string[];

  @ApiProperty({ type: [GrantView], description: 'Includes the grants of the roles' })
  grants!: readonly GrantView[];
}

class SealedView {
  @ApiProperty({ description: 'Has the permissions and the expiry of the token of the request' })
  token!: string;
}

@ApiTags('tokens')
@Controller()
export class TokenController {
  constructor(private readonly store: AccessStore) {}

  @Route('GET /v1/token', {
    capability: [],
    summary: 'Get the current permissions of the token',
    response: TokenView,
  })
  get(request: HttpRequest): TokenView {
    const { capability } = request.access;
    if (!capability) return { roles: [], grants: [{ ns: ['*', ADMIN_NAMESPACE], ops: OPERATIONS }] };
    return {
      id: capability.id,
      sub: capability.subject,
      kid: capability.keyId,
      expires_at: new Date(capability.expiresAtSeconds * 1_000).toISOString(),
      roles: capability.token.roles,
      grants: capability.grants.map(grantJson).filter(({ ns, ops }) => ns.length > 0 && ops.length > 0),
    };
  }

  @Route('POST /v1/token/seal', {
    capability: [],
    emptyBody: {},
    summary:
      "Convert an identity provider's token into a form from which clients can derive tokens. Other tokens are returned unchanged",
    response: SealedView,
    errors: ['not_ready'],
  })
  async seal(request: HttpRequest, reply: FastifyReply): Promise<SealedView> {
    reply.header('cache-control', 'no-store');
    return { token: await derivableToken(request, this.store) };
  }
}
