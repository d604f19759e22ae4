import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { WritesModule } from '../writes/writes.module';
import { ForksService } from './forks.service';
import { TimeController } from './time.controller';

@Module({ imports: [AuthModule, WritesModule], controllers: [TimeController], providers: [ForksService] })
export class TimeModule {}
