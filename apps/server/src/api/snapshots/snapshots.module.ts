import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { WholeNodeModule } from '../../whole-node/whole-node.module';
import { SnapshotsController } from './snapshots.controller';
import { SnapshotsService } from './snapshots.service';

@Module({
  imports: [AuthModule, WholeNodeModule],
  controllers: [SnapshotsController],
  providers: [SnapshotsService],
})
export class SnapshotsModule {}
