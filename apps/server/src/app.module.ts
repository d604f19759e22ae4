import { type DynamicModule, Module } from '@nestjs/common';
import { ApiModule } from './api/api.module';
import { Backups } from './backup';
import { Edge } from './edge/edge';
import { PipelineModule } from './pipeline';
import { ProcessModule } from './process.module';
import { ReplicationModule } from './replication';
import { WholeNodeModule } from './whole-node/whole-node.module';

/** Nest stops this module first and the global ones last, so the ports close and backups end before the engine stops. */
@Module({})
export class AppModule {
  static register(edge: Edge, environment: NodeJS.ProcessEnv): DynamicModule {
    return {
      module: AppModule,
      providers: [{ provide: Edge, useValue: edge }, Backups],
      imports: [
        ProcessModule.register(edge, environment),
        ReplicationModule,
        WholeNodeModule,
        PipelineModule,
        ApiModule,
      ],
    };
  }
}
