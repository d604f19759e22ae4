import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { WritesModule } from '../writes/writes.module';
import { DeletionsController } from './deletions.controller';
import { DeletionsService } from './deletions.service';

@Module({
  imports: [AuthModule, WritesModule],
  controllers: [DeletionsController],
  providers: [DeletionsService],
})
export class DeletionsModule {}
