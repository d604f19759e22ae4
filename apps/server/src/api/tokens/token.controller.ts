import { Controller, Get, Header, HttpCode, Post, Req } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyRequest } from 'fastify';
import { ADMIN_NAMESPACE } from '#contracts';
import { grantJson, OPERATIONS, sealed, splitToken } from '#tokens';
import { accessOf, AccessStore, bearerToken } from '../../auth';
import { Describe } from '../openapi';
import { GrantView } from '../roles/roles.controller';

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

const ROUTE = { capability: 'GET', acceptsAnyToken: true } as const;

@ApiTags('tokens')
@Controller('v1/token')
export class TokenController {
  constructor(private readonly store: AccessStore) {}

  @Get()
  @RouteConfig(ROUTE)
  @Describe({
    summary: 'Get the current permissions of the token',
    path: [],
    status: 200,
    response: TokenView,
  })
  get(@Req() request: FastifyRequest): TokenView {
    const { capability } = accessOf(request);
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

  @Post('seal')
  @HttpCode(200)
  @Header('cache-control', 'no-store')
  @RouteConfig({ ...ROUTE, emptyBody: {} })
  @Describe({
    summary:
      "Convert an identity provider's token into a form from which clients can derive tokens. Other tokens are returned unchanged",
    path: [],
    status: 200,
    response: SealedView,
    errors: ['not_ready'],
  })
  async seal(@Req() request: FastifyRequest): Promise<SealedView> {
    const token = bearerToken(request.raw) ?? '';
    const verified = accessOf(request).capability?.token;
    if (verified?.issuer === undefined || verified.ancestors.length > 0) return { token };
    return { token: sealed(splitToken(token), await this.store.ensureSealingSecret()) };
  }
}
