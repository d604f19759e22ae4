import { type DynamicModule, Module, type ModuleMetadata } from '@nestjs/common';
import { ApiModule } from './api/api.module';
import { Backups } from './backup';
import { Edge } from './edge/edge';
import { PipelineModule } from './pipeline';
import { ProcessModule } from './process.module';
import { WholeNodeModule } from './whole-node/whole-node.module';

/**
 * A module that provides the engine: the `ReplicationModule`, or a replacement in tests of the HTTP layer. It is global,
 * so that no other module has to name it.
 */
export type EngineModule = NonNullable<ModuleMetadata['imports']>[number];

/** Nest stops this module first and the global ones last, so the ports close and backups end before the engine stops. */
@Module({})
export class AppModule {
  static register(edge: Edge, environment: NodeJS.ProcessEnv, engineModule: EngineModule): DynamicModule {
    return {
      module: AppModule,
      providers: [{ provide: Edge, useValue: edge }, Backups],
      imports: [
        ProcessModule.register(edge, environment),
        engineModule,
        WholeNodeModule,
        PipelineModule,
        ApiModule,
      ],
    };
  }
}
