import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { ExplainController } from './explain.controller';
import { QueryController } from './query.controller';
import { QueryService } from './query.service';

@Module({
  imports: [AuthModule],
  controllers: [QueryController, ExplainController],
  providers: [QueryService],
  exports: [QueryService],
})
export class QueryModule {}
