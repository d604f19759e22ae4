import { Module } from '@nestjs/common';
import { PipelineModule } from '../../pipeline';
import { CallsController } from './calls.controller';

@Module({ imports: [PipelineModule], controllers: [CallsController] })
export class CallsModule {}
