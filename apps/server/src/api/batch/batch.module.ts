import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { BatchController } from './batch.controller';

@Module({ imports: [WritesModule], controllers: [BatchController] })
export class BatchModule {}
