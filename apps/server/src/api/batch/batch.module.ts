import { Module } from '@nestjs/common';
import { ObjectsModule } from '../objects/objects.module';
import { WritesModule } from '../writes/writes.module';
import { BatchController } from './batch.controller';
import { BatchService } from './batch.service';

@Module({
  imports: [ObjectsModule, WritesModule],
  controllers: [BatchController],
  providers: [BatchService],
  exports: [BatchService],
})
export class BatchModule {}
