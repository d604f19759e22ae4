import { Body, Controller, Delete, Get, HttpCode, Param, Put } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import { grantError, OPERATIONS, ROLE_NAME } from '#tokens';
import { AccessStore } from '../../auth';
import { invalidField } from '../../http/errors';
import { Describe } from '../openapi';
import { BODY_ERRORS } from '../requests/parameters';
import { Valid } from '../requests/validation';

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
  @ApiProperty({
    type: [GrantView],
    maxItems: GRANTS_MAX,
    example: [{ ns: ['agent://demo'], ops: ['GET', 'WATCH'] }],
  })
  @Valid((grants) =>
    Array.isArray(grants) && grants.length <= GRANTS_MAX
      ? grants.map(grantError).find(Boolean)
      : `must be a list of at most ${GRANTS_MAX} grants`,
  )
  grants!: readonly GrantView[];
}

class RoleView extends RoleDto {
  @ApiProperty({ example: 'reader' })
  name!: string;
}

@ApiTags('admin')
@Controller('admin/roles')
export class RolesController {
  constructor(private readonly store: AccessStore) {}

  @Get()
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({ summary: 'List the roles by name', path: [], status: 200, response: RoleView, isArray: true })
  list(): Promise<RoleView[]> {
    return this.store.roles();
  }

  @Get(':name')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({ summary: 'Get a role', path, status: 200, response: RoleView, errors: ['not_found'] })
  get(@Param('name') name: string): Promise<RoleView> {
    return this.store.role(name);
  }

  @Put(':name')
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({
    summary: 'Create or replace a role. The change applies to existing tokens',
    path,
    status: 200,
    response: RoleView,
    errors: ['conflict', 'not_ready', ...BODY_ERRORS],
  })
  set(@Param('name') name: string, @Body() { grants }: RoleDto): Promise<RoleView> {
    if (!ROLE_NAME.test(name))
      throw invalidField(
        'name',
        'must have 1 to 128 characters out of A-Z a-z 0-9 . _ : / - and start with a letter or digit',
      );
    return this.store.setRole({ name, grants });
  }

  @Delete(':name')
  @HttpCode(204)
  @RouteConfig({ capability: 'ADMIN' })
  @Describe({ summary: 'Delete a role', path, status: 204, errors: ['not_found'] })
  remove(@Param('name') name: string): Promise<void> {
    return this.store.deleteRole(name);
  }
}
