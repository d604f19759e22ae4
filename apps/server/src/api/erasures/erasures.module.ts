import { Module } from '@nestjs/common';
import { AuthModule } from '../../auth';
import { WritesModule } from '../writes/writes.module';
import { ErasuresController } from './erasures.controller';
import { RemovalsController } from './removals.controller';

@Module({ imports: [AuthModule, WritesModule], controllers: [ErasuresController, RemovalsController] })
export class ErasuresModule {}
