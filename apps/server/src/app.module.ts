import { type DynamicModule, Module, type ModuleMetadata } from '@nestjs/common';
import { AdminModule } from './api/admin/admin.module';
import { ApiModule } from './api/api.module';
import { HealthModule } from './api/health/health.module';
import { AuthModule } from './auth';
import { Backups } from './backup';
import { ConfigModule } from './config';
import { Edge } from './edge/edge';
import { LifecycleModule } from './process/lifecycle';
import { LoggingModule } from './logging';
import { MetricsModule } from './metrics';
import { ShardsModule } from './whole-node/whole-node.module';

/** A module that provides the engine: the `ReplicationModule`, or a replacement in tests of the HTTP layer. */
export type EngineModule = NonNullable<ModuleMetadata['imports']>[number];

/** Registers one module per concern. Each starts and stops its part through Nest's lifecycle. */
@Module({})
export class AppModule {
  static register(edge: Edge, environment: NodeJS.ProcessEnv, engineModule: EngineModule): DynamicModule {
    return {
      module: AppModule,
      providers: [{ provide: Edge, useValue: edge }, Backups],
      imports: [
        ConfigModule.register(edge.config, environment),
        LoggingModule.register(edge.logger),
        LifecycleModule.register(edge.lifecycle),
        MetricsModule.register(edge.metrics),
        ShardsModule.register(edge.shards),
        engineModule,
        AuthModule,
        ApiModule,
        HealthModule,
        AdminModule,
      ],
    };
  }
}
