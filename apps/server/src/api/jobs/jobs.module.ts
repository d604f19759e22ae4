import { Module } from '@nestjs/common';
import { WholeNodeModule } from '../../whole-node/whole-node.module';
import { JobsController } from './jobs.controller';

@Module({ imports: [WholeNodeModule], controllers: [JobsController] })
export class JobsModule {}
