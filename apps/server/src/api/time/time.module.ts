import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { RewindController } from './rewind.controller';
import { TimeController } from './time.controller';

@Module({ imports: [AuthModule], controllers: [TimeController, RewindController] })
export class TimeModule {}
