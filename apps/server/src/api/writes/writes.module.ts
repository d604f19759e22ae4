import { Module } from '@nestjs/common';
import { EngineWrites } from './engine-writes';

@Module({ providers: [EngineWrites], exports: [EngineWrites] })
export class WritesModule {}
