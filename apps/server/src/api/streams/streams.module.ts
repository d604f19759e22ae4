import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { FeedController, StreamsController } from './streams.controller';
import { StreamsService } from './streams.service';

@Module({
  imports: [AuthModule],
  controllers: [StreamsController, FeedController],
  providers: [StreamsService],
})
export class StreamsModule {}
