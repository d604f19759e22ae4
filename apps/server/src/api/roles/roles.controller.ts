import { Controller } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { grantError, OPERATIONS, ROLE_NAME } from '#tokens';
import { AccessStore } from '../../auth';
import { invalidField } from '../../http/errors';
import { pathParameter } from '../../http/identifiers';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { Field } from '../requests/fields';

const GRANTS_MAX = 16;
const path = [{ name: 'name', description: 'Name of the role, percent-encoded', example: 'reader' }];

/** Operations on namespaces. */
export class GrantView {
  @ApiProperty({ type: [String], description: 'A trailing * matches a prefix' })
  ns!: readonly string[];

  @ApiProperty({ enum: OPERATIONS, isArray: true })
  ops!: readonly string[];

  @ApiProperty({ required: false, type: [String], description: 'Default: any' })
  regions?: readonly string[];
}

class RoleDto {
  @Field(
    (grants) =>
      Array.isArray(grants) && grants.length <= GRANTS_MAX
        ? grants.map(grantError).find(Boolean)
        : `must be a list of at most ${GRANTS_MAX} grants`,
    { type: [GrantView], maxItems: GRANTS_MAX, example: [{ ns: ['agent://demo'], ops: ['GET', 'WATCH'] }] },
  )
  grants!: readonly GrantView[];
}

class RoleView extends RoleDto {
  @ApiProperty({ example: 'reader' })
  name!: string;
}

@ApiTags('admin')
@Controller()
export class RolesController {
  constructor(private readonly store: AccessStore) {}

  @Route('GET /admin/roles', {
    capability: 'ADMIN',
    summary: 'List the roles by name',
    response: RoleView,
    isArray: true,
  })
  list(): Promise<RoleView[]> {
    return this.store.roles();
  }

  @Route('GET /admin/roles/:name', {
    capability: 'ADMIN',
    summary: 'Get a role',
    path,
    response: RoleView,
    errors: ['not_found'],
  })
  get(request: HttpRequest): Promise<RoleView> {
    return this.store.role(pathParameter(request.params, 'name'));
  }

  @Route('PUT /admin/roles/:name', {
    capability: 'ADMIN',
    body: RoleDto,
    summary: 'Create or replace a role. The change applies to existing tokens',
    path,
    response: RoleView,
    errors: ['conflict', 'not_ready'],
  })
  set(request: HttpRequest<RoleDto>): Promise<RoleView> {
    const name = pathParameter(request.params, 'name');
    const { grants } = request.body;
    if (!ROLE_NAME.test(name))
      throw invalidField(
        'name',
        'must have 1 to 128 characters out of A-Z a-z 0-9 . _ : / - and start with a letter or digit',
      );
    return this.store.setRole({ name, grants });
  }

  @Route('DELETE /admin/roles/:name', {
    capability: 'ADMIN',
    summary: 'Delete a role',
    path,
    status: 204,
    errors: ['not_found'],
  })
  async remove(request: HttpRequest, reply: FastifyReply): Promise<void> {
    await this.store.deleteRole(pathParameter(request.params, 'name'));
    reply.code(204).send();
  }
}
