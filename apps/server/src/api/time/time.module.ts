import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { TimeController } from './time.controller';

@Module({ imports: [AuthModule], controllers: [TimeController] })
export class TimeModule {}
