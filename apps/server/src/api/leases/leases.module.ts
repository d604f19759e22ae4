import { Module } from '@nestjs/common';
import { WritesModule } from '../writes/writes.module';
import { LeasesController } from './leases.controller';

@Module({ imports: [WritesModule], controllers: [LeasesController] })
export class LeasesModule {}
