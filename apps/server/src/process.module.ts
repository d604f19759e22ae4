import { type DynamicModule, Global, Module, type OnApplicationShutdown } from '@nestjs/common';
import { ENVIRONMENT, SERVER_CONFIG } from './config';
import type { Edge } from './edge/edge';
import { LOGGER } from './logging';
import { ServerMetrics } from './metrics';
import { Lifecycle } from './process/lifecycle';
import { Shards } from './shards/shards';
import { Tracing } from './telemetry/tracing';

/**
 * Provides the values that exist before Nest starts, because the ports listen first. They differ for each server, so
 * a static `imports` list cannot name them, and the module is global.
 */
@Global()
@Module({})
export class ProcessModule implements OnApplicationShutdown {
  constructor(private readonly metrics: ServerMetrics) {}

  static register(edge: Edge, environment: NodeJS.ProcessEnv): DynamicModule {
    const tracing = edge.telemetry?.tracing;
    const providers = [
      { provide: SERVER_CONFIG, useValue: edge.config },
      { provide: ENVIRONMENT, useValue: environment },
      { provide: LOGGER, useValue: edge.logger },
      { provide: Lifecycle, useValue: edge.lifecycle },
      { provide: ServerMetrics, useValue: edge.metrics },
      { provide: Shards, useValue: edge.shards },
      ...(tracing ? [{ provide: Tracing, useValue: tracing }] : []),
    ];
    return { module: ProcessModule, providers, exports: providers };
  }

  onApplicationShutdown(): void {
    this.metrics.stop();
  }
}
