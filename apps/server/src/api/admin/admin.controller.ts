import { Controller, Delete, Get, Post, Put } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { RouteConfig } from '@nestjs/platform-fastify';
import { StateError } from '#contracts';

/**
 * Catches all unknown admin paths. The capability check runs first, so only operators learn that a path does not
 * exist.
 */
@ApiExcludeController()
@Controller('admin')
export class AdminController {
  @Get('*')
  @RouteConfig({ capability: 'ADMIN' })
  read(): never {
    throw notSupported();
  }

  @Post('*')
  @RouteConfig({ capability: 'ADMIN' })
  act(): never {
    throw notSupported();
  }

  @Put('*')
  @RouteConfig({ capability: 'ADMIN' })
  change(): never {
    throw notSupported();
  }

  @Delete('*')
  @RouteConfig({ capability: 'ADMIN' })
  remove(): never {
    throw notSupported();
  }
}

function notSupported(): StateError {
  return new StateError(
    'unknown_route',
    'This version has no admin request with this path. Check the path and the version.',
  );
}
