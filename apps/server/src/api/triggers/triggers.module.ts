import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { WritesModule } from '../writes/writes.module';
import { TriggersController } from './triggers.controller';

@Module({ imports: [AuthModule, WritesModule], controllers: [TriggersController] })
export class TriggersModule {}
