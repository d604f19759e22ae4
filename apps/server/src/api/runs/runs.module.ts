import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { ClaimsModule } from '../claims/claims.module';
import { WritesModule } from '../writes/writes.module';
import { LiveRuns } from './live-runs';
import { NewsController } from './news.controller';
import { PermitsController } from './permits.controller';
import { RetryPlans } from './retry-plans';
import { RunListsController } from './run-lists.controller';
import { RunReads } from './run-reads';
import { RunsController } from './runs.controller';
import { TimelineController } from './timeline.controller';
import { WorkersController } from './workers.controller';

@Module({
  imports: [AuthModule, ClaimsModule, WritesModule],
  controllers: [
    RunsController,
    RunListsController,
    WorkersController,
    NewsController,
    PermitsController,
    TimelineController,
  ],
  providers: [RetryPlans, LiveRuns, RunReads],
})
export class RunsModule {}
