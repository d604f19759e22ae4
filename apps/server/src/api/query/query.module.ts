import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { ExplainController } from './explain.controller';
import { QueryController } from './query.controller';

@Module({ imports: [AuthModule], controllers: [QueryController, ExplainController] })
export class QueryModule {}
