import type { INestApplicationContext, Type } from '@nestjs/common';
import {
  EXCEPTION_FILTERS_METADATA,
  GUARDS_METADATA,
  INTERCEPTORS_METADATA,
  PIPES_METADATA,
  ROUTE_ARGS_METADATA,
} from '@nestjs/common/constants';
import { ApplicationConfig, ModulesContainer } from '@nestjs/core';

// The pipeline calls handlers directly, so Nest's enhancers never run. A route with a guard would only look protected.

const ENHANCERS = {
  guard: GUARDS_METADATA,
  pipe: PIPES_METADATA,
  interceptor: INTERCEPTORS_METADATA,
  'exception filter': EXCEPTION_FILTERS_METADATA,
};

/** Throws if a handler of `@Route`, its controller or one of its parameters has an enhancer. */
export function refuseEnhancers(controller: Type<unknown>, handler: { readonly name: string }): void {
  const place = `${controller.name}.${handler.name}`;
  for (const [kind, key] of Object.entries(ENHANCERS))
    if (Reflect.hasMetadata(key, controller) || Reflect.hasMetadata(key, handler)) refuse(kind, place);
  if (Reflect.hasMetadata(ROUTE_ARGS_METADATA, controller, handler.name))
    refuse('parameter decorator or pipe', place);
}

/** Throws if the application has a global enhancer, for example from `APP_GUARD` or `useGlobalGuards`. */
export function refuseGlobalEnhancers(nest: INestApplicationContext): void {
  const config = nest.get(ApplicationConfig);
  const enhancers = {
    guard: [config.getGlobalGuards(), config.getGlobalRequestGuards()],
    pipe: [config.getGlobalPipes(), config.getGlobalRequestPipes()],
    interceptor: [config.getGlobalInterceptors(), config.getGlobalRequestInterceptors()],
    // One filter is the server's own, for errors outside of the pipeline.
    'exception filter': [config.getGlobalFilters().slice(1), config.getGlobalRequestFilters()],
    middleware: [[...nest.get(ModulesContainer).values()].filter(({ instance }) => 'configure' in instance)],
  };
  for (const [kind, lists] of Object.entries(enhancers))
    if (lists.some(({ length }) => length > 0)) refuse(kind, 'the application');
}

function refuse(kind: string, place: string): never {
  throw new Error(
    `${place} has a Nest ${kind}, which never runs for a route of @Route. ` +
      'Add the rule to the pipeline instead: apps/server/src/pipeline/pipeline.ts.',
  );
}
