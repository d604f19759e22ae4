import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { WatchController } from './watch.controller';
import { WatchService } from './watch.service';

@Module({ imports: [AuthModule], controllers: [WatchController], providers: [WatchService] })
export class WatchModule {}
