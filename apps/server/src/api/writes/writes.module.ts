import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { EngineWrites } from './engine-writes';

@Module({ imports: [AuthModule], providers: [EngineWrites], exports: [EngineWrites] })
export class WritesModule {}
