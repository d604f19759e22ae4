import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { ObjectsModule } from '../objects/objects.module';
import { CallsController } from './calls.controller';
import { CallsService } from './calls.service';

@Module({
  imports: [AuthModule, ObjectsModule],
  controllers: [CallsController],
  providers: [CallsService],
  exports: [CallsService],
})
export class CallsModule {}
