import { Module } from '@nestjs/common';
import { WholeNodeModule } from '../../whole-node/whole-node.module';
import { HealthController } from './health.controller';
import { MetricsController } from './metrics.controller';

@Module({ imports: [WholeNodeModule], controllers: [HealthController, MetricsController] })
export class HealthModule {}
